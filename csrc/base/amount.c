#include "base/amount.h"

#include "base/text.h"

enum { MINUTE = 60000, MEBIBYTE = 1 << 20, MAX_DECIMALS = 18 };

typedef struct unit {
  sdm_rule_unit kind;
  const char *names;
  int64_t factor;
  const char *ambiguity;
} unit;

static const unit UNITS[] = {
    {SDM_UNIT_MS, "ms msec msecs millis millisecond milliseconds", 1, NULL},
    {SDM_UNIT_MS, "s sec secs second seconds", 1000, NULL},
    {SDM_UNIT_MS, "m min mins minute minutes", MINUTE, NULL},
    {SDM_UNIT_MS, "h hr hrs hour hours", 3600000, NULL},
    {SDM_UNIT_MS, "d day days", 86400000, NULL},
    {SDM_UNIT_MS, "w wk wks week weeks", 604800000, NULL},
    {SDM_UNIT_MS, "mo mon month months", 0, "a month can be 30d or 31d; write the number of days"},
    {SDM_UNIT_MS, "y yr yrs year years", 0, "a year can be 365d or 366d; write the number of days"},
    {SDM_UNIT_BYTES, "b byte bytes", 1, NULL},
    {SDM_UNIT_BYTES, "kb kilobyte kilobytes", 1000, NULL},
    {SDM_UNIT_BYTES, "mb megabyte megabytes", 1000000, NULL},
    {SDM_UNIT_BYTES, "gb gigabyte gigabytes", 1000000000, NULL},
    {SDM_UNIT_BYTES, "tb terabyte terabytes", 1000000000000, NULL},
    {SDM_UNIT_BYTES, "ki kib kibibyte kibibytes", 1024, NULL},
    {SDM_UNIT_BYTES, "mi mib mebibyte mebibytes", MEBIBYTE, NULL},
    {SDM_UNIT_BYTES, "gi gib gibibyte gibibytes", INT64_C(1) << 30, NULL},
    {SDM_UNIT_BYTES, "ti tib tebibyte tebibytes", INT64_C(1) << 40, NULL},
    {SDM_UNIT_BYTES, "k", 0, "write KB for 1000 bytes or KiB for 1024 bytes"},
    {SDM_UNIT_BYTES, "m", 0, "write MB for 1000^2 bytes or MiB for 1024^2 bytes"},
    {SDM_UNIT_BYTES, "g", 0, "write GB for 1000^3 bytes or GiB for 1024^3 bytes"},
    {SDM_UNIT_BYTES, "t", 0, "write TB for 1000^4 bytes or TiB for 1024^4 bytes"},
};

static const unit *find_unit(const char *word, size_t size, sdm_rule_unit kind) {
  for (size_t i = 0; i < sizeof UNITS / sizeof *UNITS; i++) {
    if (UNITS[i].kind == kind && sdm_is_listed(word, size, UNITS[i].names)) return &UNITS[i];
  }
  return NULL;
}

sdm_rule_unit sdm_amount_unit_kind(const char *word) {
  if (find_unit(word, strlen(word), SDM_UNIT_MS)) return SDM_UNIT_MS;
  return find_unit(word, strlen(word), SDM_UNIT_BYTES) ? SDM_UNIT_BYTES : SDM_UNIT_NONE;
}

/* integer + fraction / power. A double could not hold 2^63-1 exactly. */
typedef struct decimal {
  int64_t integer, fraction, power;
  bool lone_comma; /* as in "1,500" */
} decimal;

static int64_t saturate(__int128 n) { return n > INT64_MAX ? INT64_MAX : (int64_t)n; }

static size_t take_digits(const char **p, int64_t *n) {
  size_t count = 0;
  for (; sdm_is_digit(**p); (*p)++, count++) *n = saturate((__int128)*n * 10 + (**p - '0'));
  return count;
}

static bool take_decimal(const char **p, decimal *d) {
  *d = (decimal){.power = 1};
  size_t digits = take_digits(p, &d->integer), groups = 0;
  if (digits == 0) return false;
  char separator = **p;
  bool grouped = digits <= 3 && d->integer > 0 && separator && strchr(",_ ", separator);
  for (; grouped && **p == separator && strspn(*p + 1, "0123456789") == 3; groups++) {
    (*p)++;
    take_digits(p, &d->integer);
  }
  d->lone_comma = groups == 1 && separator == ',' && **p != '.';
  if (**p != '.' && (**p != ',' || groups > 0)) return true;
  (*p)++;
  digits = take_digits(p, &d->fraction);
  if (digits == 0 || digits > MAX_DECIMALS) return false;
  while (digits-- > 0) d->power *= 10;
  return true;
}

/* Returns 0 for an unknown or ambiguous unit. */
static int64_t take_factor(const char **p, sdm_rule_unit kind, bool first, sdm_amount *out) {
  const char *word = *p;
  while (sdm_is_letter(**p)) (*p)++;
  size_t size = (size_t)(*p - word);
  *p = sdm_skip_spaces(*p);
  const unit *u = find_unit(word, size, kind);
  if (!u) return 0;
  out->ambiguity = u->ambiguity;
  /* Other tools, nginx among them, use M for months. In "1H30M" the order rules that out. */
  if (u->factor == MINUTE && size == 1 && *word == 'M' && first) {
    out->ambiguity = "M can mean minutes or months; write min for minutes, or days such as 30d";
  }
  return out->ambiguity ? 0 : u->factor;
}

static bool add_term(const decimal *d, int64_t factor, sdm_rule_unit kind, sdm_amount *out) {
  if (d->lone_comma && factor > 1) {
    out->ambiguity = "the comma can separate thousands or decimals; omit it or write a point";
    return false;
  }
  __int128 part = (__int128)d->fraction * factor;
  /* Most fractions of a binary unit, such as 1.1 GiB, are not a number of bytes. */
  bool rounds = kind == SDM_UNIT_BYTES && factor % MEBIBYTE == 0;
  out->value = saturate(out->value + (__int128)d->integer * factor + part / d->power);
  return rounds || part % d->power == 0;
}

bool sdm_amount_parse(const char *text, sdm_rule_unit kind, int64_t bare_factor, sdm_amount *out) {
  const char *p = sdm_skip_spaces(text);
  bool negative = *p == '-';
  p += negative || *p == '+';
  *out = (sdm_amount){0, NULL};
  int64_t previous = INT64_MAX;
  do {
    decimal d;
    if (!take_decimal(&p, &d)) return false;
    p = sdm_skip_spaces(p);
    bool first = previous == INT64_MAX;
    int64_t factor = first && !*p ? bare_factor : take_factor(&p, kind, first, out);
    if (factor == 0 || factor >= previous || !add_term(&d, factor, kind, out)) return false;
    previous = factor;
  } while (*p && kind == SDM_UNIT_MS);
  if (negative) out->value = -out->value;
  return *p == '\0';
}
