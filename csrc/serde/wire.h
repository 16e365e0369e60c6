/* Reads the primitives that Avro and Protobuf share. Each function returns false after an error. */
#ifndef SDM_SERDE_WIRE_H
#define SDM_SERDE_WIRE_H

#include <string.h>

#include "base/bytes.h"
#include "serde/output.h"

typedef struct sdm_wire {
  const uint8_t *p, *end;
  sdm_output *o;
} sdm_wire;

static inline bool sdm_wire_varint(sdm_wire *w, uint64_t *out) {
  *out = 0;
  for (int shift = 0; w->p < w->end; shift += 7) {
    uint8_t byte = *w->p++;
    if (shift == 63 && byte > 1) return sdm_output_fail(w->o, "an integer has more than 64 bits");
    *out |= (uint64_t)(byte & 0x7f) << shift;
    if (byte < 0x80) return true;
  }
  return sdm_output_fail(w->o, "it is truncated");
}

static inline bool sdm_wire_signed(sdm_wire *w, int64_t *out) {
  uint64_t n;
  bool ok = sdm_wire_varint(w, &n);
  *out = sdm_unzigzag(n);
  return ok;
}

static inline bool sdm_wire_take(sdm_wire *w, uint64_t size, const uint8_t **out) {
  *out = w->p;
  if (size > (uint64_t)(w->end - w->p)) return sdm_output_fail(w->o, "it is truncated");
  w->p += size;
  return true;
}

/* A little-endian integer. */
static inline bool sdm_wire_fixed(sdm_wire *w, unsigned size, uint64_t *out) {
  const uint8_t *p;
  *out = 0;
  if (!sdm_wire_take(w, size, &p)) return false;
  for (unsigned i = 0; i < size; i++) *out |= (uint64_t)p[i] << 8 * i;
  return true;
}

static inline double sdm_real_of(uint64_t bits, bool is_single) {
  uint32_t low = (uint32_t)bits;
  float single;
  double value;
  memcpy(&single, &low, sizeof single);
  memcpy(&value, &bits, sizeof value);
  return is_single ? single : value;
}

#endif
