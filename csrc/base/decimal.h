/* Decimal integers for loops in which printf would take most of the time. The put functions return
 * the byte after the last one that they wrote. */
#ifndef SDM_BASE_DECIMAL_H
#define SDM_BASE_DECIMAL_H

#include <stdint.h>
#include <string.h>

enum { SDM_DECIMAL_MAX = 20 };

static inline uint8_t *sdm_put_digits(uint8_t *out, uint64_t n, int count) {
  static const char PAIRS[] = "00010203040506070809101112131415161718192021222324"
                              "25262728293031323334353637383940414243444546474849"
                              "50515253545556575859606162636465666768697071727374"
                              "75767778798081828384858687888990919293949596979899";
  int i = count;
  for (; i >= 2; i -= 2, n /= 100) memcpy(out + i - 2, PAIRS + 2 * (n % 100), 2);
  if (i == 1) *out = (uint8_t)('0' + n);
  return out + count;
}

static inline uint8_t *sdm_put_decimal(uint8_t *out, int64_t value) {
  uint64_t n = value < 0 ? -(uint64_t)value : (uint64_t)value;
  int count = 1;
  if (value < 0) *out++ = '-';
  for (uint64_t limit = 10; n >= limit; limit *= 10) count++;
  return sdm_put_digits(out, n, count);
}

static inline const char *sdm_decimal(char text[SDM_DECIMAL_MAX + 1], int64_t value) {
  *sdm_put_decimal((uint8_t *)text, value) = 0;
  return text;
}

#endif
