#include "lua/view/amount.h"

#include "serde/spelling.h"

enum { PLACES = 12, WHOLE_DIGITS_MAX = 26 }; /* More digits would overflow 128 bits. */

static bool is_digit(const char *p, const char *end) { return p < end && *p >= '0' && *p <= '9'; }

static const char *read_fraction(const char *p, const char *end, int64_t *units) {
  *units = 0;
  for (int64_t place = SDML_AMOUNT_ONE / 10; place > 0 && is_digit(p, end); place /= 10) {
    *units += place * (*p++ - '0');
  }
  if (!is_digit(p, end)) return p;
  if (*p >= '5') *units += 1;
  return p + 1;
}

const char *sdml_amount_read(const char *p, const char *end, sdml_amount *out) {
  bool is_negative = p < end && *p == '-';
  if (is_negative) p++;
  const char *first = p;
  sdml_amount whole = 0;
  for (; is_digit(p, end) && p - first < WHOLE_DIGITS_MAX; p++) whole = whole * 10 + (*p - '0');
  if (p == first) return nullptr;

  int64_t fraction = 0;
  if (p < end && *p == '.') p = read_fraction(p + 1, end, &fraction);
  sdml_amount amount = whole * SDML_AMOUNT_ONE + fraction;
  *out = is_negative ? -amount : amount;
  return p;
}

bool sdml_amount_of_short_decimal(double number, int decimals, sdml_amount *out) {
  enum { PLACES_MAX = 6 };
  if (!(-1e8 < number && number < 1e8)) return false;
  int places = decimals == 0 || decimals > PLACES_MAX ? PLACES_MAX : decimals;
  int64_t scale = 1;
  for (int place = 0; place < places; place++) scale *= 10;
  int64_t scaled = (int64_t)(number * (double)scale + (number < 0 ? -0.5 : 0.5));
  *out = (sdml_amount)scaled * (SDML_AMOUNT_ONE / scale);
  return (double)scaled / (double)scale == number;
}

/* A whole part can exceed 64 bits, so its last digits are written separately. */
static char *write_whole(char *out, sdml_amount whole) {
  if (whole <= UINT64_MAX) return sdm_spell_unsigned(out, (uint64_t)whole);
  out = sdm_spell_unsigned(out, (uint64_t)(whole / SDML_AMOUNT_ONE));
  return sdm_spell_padded(out, (uint64_t)(whole % SDML_AMOUNT_ONE), PLACES);
}

char *sdml_amount_write(char *out, sdml_amount amount) {
  if (amount < 0) {
    *out++ = '-';
    amount = -amount;
  }
  out = write_whole(out, amount / SDML_AMOUNT_ONE);
  uint64_t fraction = (uint64_t)(amount % SDML_AMOUNT_ONE);
  if (fraction == 0) return out;

  *out++ = '.';
  out = sdm_spell_padded(out, fraction, PLACES);
  while (out[-1] == '0') out--;
  return out;
}
