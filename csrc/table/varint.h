/* Unsigned LEB128, the encoding of the numbers in a table file's entries. */
#ifndef SDM_TABLE_VARINT_H
#define SDM_TABLE_VARINT_H

#include <stdint.h>

enum { SDM_TABLE_VARINT_MAX = 10 };

static inline uint8_t *sdm_table_put_varint(uint8_t *p, uint64_t n) {
  for (; n >= 0x80; n >>= 7) *p++ = (uint8_t)(n | 0x80);
  *p++ = (uint8_t)n;
  return p;
}

/* Invalid input decodes to some number, and then fails the entry's checksum. */
static inline uint64_t sdm_table_get_varint(const uint8_t **p, const uint8_t *end) {
  uint64_t n = 0;
  for (unsigned shift = 0; shift < 64 && *p < end; shift += 7) {
    uint8_t byte = *(*p)++;
    n |= (uint64_t)(byte & 0x7f) << shift;
    if (byte < 0x80) break;
  }
  return n;
}

/* The same where SDM_TABLE_VARINT_MAX bytes can be read. */
static inline __attribute__((always_inline)) uint64_t sdm_table_take_varint(const uint8_t **p) {
  uint64_t byte = *(*p)++, n = byte;
#pragma GCC unroll 9
  for (unsigned shift = 7; shift < 64; shift += 7) {
    if (byte < 0x80) break;
    byte = *(*p)++;
    n += (byte - 1) << shift; /* The -1 clears the continuation bit. */
  }
  return n;
}

#endif
