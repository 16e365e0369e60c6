/* Reading the value of one setting. All failures are SDM_MISUSE and say what would have been right.
**
** Numbers are read digit by digit, so that 2^63-1 is exact and "1.5h" is an integer or refused; amounts beyond 2^63-1 mean 2^63-1, which
** the settings that can hold it take as "for ever".
*/
#include "config/config_parse.h"

#include <inttypes.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "config/group_names.h"
#include "log/log_config.h"

static const double TWO_63 = 9223372036854775808.0;

bool sdm_rule_named(const char *given, const char *name) {
  const char *p = name;
  for (; *p && *given; p++, given++) {
    if (*p != *given && !(*p == '.' && *given == '_')) return false;
  }
  return *p == *given;
}

ptrdiff_t sdm_rule_find(const sdm_rule *rules, size_t count, const char *given) {
  for (size_t i = 0; i < count; i++) {
    if (sdm_rule_named(given, rules[i].name)) return (ptrdiff_t)i;
  }
  return -1;
}

/* The milliseconds in a bare number of a setting that is named after another unit; otherwise 1. */
static int64_t bare_factor(const sdm_rule *r) { return strstr(r->name, ".hours") ? 3600000 : strstr(r->name, ".minutes") ? 60000 : 1; }

/* ---- messages ---- */

static const char *expectation(const sdm_rule *r) {
  if (r->kind == SDM_RULE_BOOL) return "true or false";
  if (r->kind == SDM_RULE_POLICY) return "a list made of \"compact\" and \"delete\"";
  if (r->kind == SDM_RULE_SCRIPT) return "the name of a policy script in the store, of at most 63 of the characters a-z A-Z 0-9 _ -, or empty";
  if (r->kind == SDM_RULE_GROUPS) return "a list of consumer groups, such as \"billing,audit\"";
  if (bare_factor(r) > 1) return bare_factor(r) == 60000 ? "a number of minutes such as 10080 or \"7d\"" : "a number of hours such as 168 or \"7d\"";
  if (r->unit == SDM_UNIT_MS) return "a number of milliseconds such as 604800000, \"7d\" or \"30s\"";
  if (r->unit == SDM_UNIT_BYTES) return "a number of bytes such as 1073741824, \"512MiB\" or \"64KB\"";
  return r->kind == SDM_RULE_DOUBLE ? "a number" : "an integer";
}

static void show(const sdm_value *v, char *out, size_t size) {
  switch (v->type) {
    case SDM_VALUE_STRING: snprintf(out, size, "'%.80s'", v->string); break;
    case SDM_VALUE_INT: snprintf(out, size, "%" PRId64, v->integer); break;
    case SDM_VALUE_DOUBLE: snprintf(out, size, "%.17g", v->number); break;
    default: snprintf(out, size, "%s", v->integer ? "true" : "false"); break;
  }
}

static int refuse(const sdm_rule *r, const char *what, const sdm_value *v) {
  char text[100];
  show(v, text, sizeof text);
  return sdm_fail(SDM_MISUSE, "%s '%s': %s is not %s", what, r->name, text, expectation(r));
}

static int refuse_word(const sdm_rule *r, const char *what, const sdm_value *v) {
  char words[160] = "", text[100];
  size_t n = 0;
  for (const sdm_word *w = r->words; w->text; w++) {
    n += (size_t)snprintf(words + n, sizeof words - n, "%s%s", n ? ", " : "", w->text);
    if (n >= sizeof words) break;
  }
  show(v, text, sizeof text);
  return sdm_fail(SDM_MISUSE, "%s '%s': %s is not one of %s", what, r->name, text, words);
}

/* ---- numbers ---- */

static int refuse_amount(const sdm_rule *r, const char *what, const sdm_value *v, const sdm_amount *a) {
  if (!a->ambiguity) return refuse(r, what, v);
  return sdm_fail(SDM_MISUSE, "%s '%s': '%.80s' is ambiguous: %s", what, r->name, v->string, a->ambiguity);
}

/* Decimal notation whatever the program's locale. */
static bool parse_double(const char *text, double *out) {
  char copy[64];
  text = sdm_skip_spaces(text);
  size_t n = strspn(text, "0123456789.+-eE");
  if (n == 0 || n >= sizeof copy || *sdm_skip_spaces(text + n)) return false;
  memcpy(copy, text, n);
  copy[n] = '\0';
  char *dot = strchr(copy, '.'), *end;
  if (dot) *dot = *localeconv()->decimal_point;
  *out = strtod(copy, &end);
  return *end == '\0';
}

static bool integral(double d, int64_t *out) {
  if (!(d >= -TWO_63)) return false;
  *out = d >= TWO_63 ? INT64_MAX : (int64_t)d;
  return d >= TWO_63 || (double)*out == d;
}

static bool amount_of_text(const sdm_rule *r, const char *text, sdm_amount *a) {
  int64_t factor = bare_factor(r);
  double d;
  if (sdm_amount_parse(text, factor > 1 ? SDM_UNIT_MS : r->unit, factor, a)) return true;
  if (strpbrk(text, "eE") && parse_double(text, &d)) return integral(d * (double)factor, &a->value);
  a->value = r->min < 0 ? -1 : INT64_MAX;
  return r->max == INT64_MAX && (sdm_is_word(text, "forever") || sdm_is_word(text, "unlimited") || sdm_is_word(text, "infinite"));
}

/* A rule without a unit keeps the one in its name, as offsets.retention.minutes does; other durations become milliseconds. */
static bool amount_of(const sdm_rule *r, const sdm_value *v, sdm_amount *a) {
  int64_t factor = r->unit == SDM_UNIT_MS ? bare_factor(r) : 1, divisor = bare_factor(r) / factor;
  if (v->type == SDM_VALUE_DOUBLE) return integral(v->number * (double)factor, &a->value);
  if (v->type == SDM_VALUE_INT) {
    if (__builtin_mul_overflow(v->integer, factor, &a->value)) a->value = v->integer < 0 ? INT64_MIN : INT64_MAX;
    return true;
  }
  if (v->type != SDM_VALUE_STRING || !amount_of_text(r, v->string, a) || a->value % divisor != 0) return false;
  a->value /= divisor;
  return true;
}

static int parse_int(const sdm_rule *r, const char *what, const sdm_value *v, sdm_setting_value *out) {
  sdm_amount a = { 0, NULL };
  if (!amount_of(r, v, &a)) return refuse_amount(r, what, v, &a);
  int64_t n = a.value;
  if (n < r->min || n > r->max || (n == 0 && r->never_zero)) {
    char text[100];
    show(v, text, sizeof text);
    return sdm_fail(SDM_MISUSE, "%s '%s': %s is outside [%" PRId64 ", %" PRId64 "]%s", what, r->name, text, r->min, r->max,
                    r->never_zero ? " or is 0" : "");
  }
  out->integer = n;
  return 0;
}

/* "50%" or "0,5". */
static bool parse_ratio(const char *text, double *out) {
  char copy[64];
  if (snprintf(copy, sizeof copy, "%s", text) >= (int)sizeof copy) return false;
  char *comma = strchr(copy, ','), *percent = strchr(copy, '%');
  if (comma) *comma = '.';
  if (percent) *percent = ' ';
  if (percent && *sdm_skip_spaces(percent)) return false;
  if (!parse_double(copy, out)) return false;
  if (percent) *out /= 100;
  return true;
}

/* "10MB" or, as the command prints it, "10.0 MB/s". */
static bool parse_rate(const char *text, sdm_amount *a) {
  char size[64];
  size_t n = strcspn(text, "/");
  if (n >= sizeof size || !sdm_is_word(text + n, "/s")) return sdm_amount_parse(text, SDM_UNIT_BYTES, 1, a);
  snprintf(size, sizeof size, "%.*s", (int)n, text);
  return sdm_amount_parse(size, SDM_UNIT_BYTES, 1, a);
}

static int parse_number(const sdm_rule *r, const char *what, const sdm_value *v, sdm_setting_value *out) {
  double d = v->number;
  sdm_amount a = { 0, NULL };
  bool good = v->type == SDM_VALUE_DOUBLE || (v->type == SDM_VALUE_STRING && parse_double(v->string, &d));
  if (v->type == SDM_VALUE_INT) {
    d = (double)v->integer;
    good = true;
  } else if (!good && v->type == SDM_VALUE_STRING) {
    good = r->unit == SDM_UNIT_BYTES ? parse_rate(v->string, &a) : sdm_amount_parse(v->string, r->unit, 1, &a);
    d = (double)a.value;
    if (!good && r->unit == SDM_UNIT_NONE) good = parse_ratio(v->string, &d);
  }
  if (!good) return refuse_amount(r, what, v, &a);
  if (!(d >= 0 && d <= r->max_number)) {
    char text[100];
    show(v, text, sizeof text);
    return sdm_fail(SDM_MISUSE, "%s '%s': %s is outside [0, %g]", what, r->name, text, r->max_number);
  }
  out->number = d;
  return 0;
}

/* ---- words ---- */

static int parse_bool(const sdm_rule *r, const char *what, const sdm_value *v, sdm_setting_value *out) {
  if (v->type == SDM_VALUE_BOOL) out->integer = v->integer != 0;
  else if (v->type == SDM_VALUE_STRING && sdm_is_word(v->string, "true")) out->integer = 1;
  else if (v->type == SDM_VALUE_STRING && sdm_is_word(v->string, "false")) out->integer = 0;
  else return refuse(r, what, v);
  return 0;
}

static int parse_word(const sdm_rule *r, const char *what, const sdm_value *v, sdm_setting_value *out) {
  for (const sdm_word *w = r->words; v->type == SDM_VALUE_STRING && w->text; w++) {
    if (!sdm_is_word(v->string, w->text)) continue;
    out->integer = w->value;
    return 0;
  }
  return refuse_word(r, what, v);
}

/* Words with commas between; blanks around a word are fine; an empty text is no policy at all. */
static int parse_policy(const sdm_rule *r, const char *what, const sdm_value *v, sdm_setting_value *out) {
  if (v->type != SDM_VALUE_STRING) return refuse(r, what, v);
  int64_t bits = 0;
  const char *p = sdm_skip_spaces(v->string);
  const char *end = sdm_take_word(&p, "[") ? "]" : "";   /* kafka-configs.sh takes a list in brackets. */
  while (!sdm_is_word(p, end)) {
    if (bits != 0 && !sdm_take_word(&p, ",")) return refuse(r, what, v);
    if (sdm_take_word(&p, "compact")) bits |= SDM_POLICY_COMPACT;
    else if (sdm_take_word(&p, "delete")) bits |= SDM_POLICY_DELETE;
    else return refuse(r, what, v);
  }
  out->integer = bits;
  return 0;
}

/* An empty name is none at all. */
static int parse_script(const sdm_rule *r, const char *what, const sdm_value *v, sdm_setting_value *out) {
  bool good = v->type == SDM_VALUE_STRING && (*v->string == '\0' || sdm_policy_name_check(v->string) == 0);
  if (!good) return refuse(r, what, v);
  out->text = v->string;
  return 0;
}

static int parse_groups(const sdm_rule *r, const char *what, const sdm_value *v, sdm_setting_value *out) {
  char names[SDM_GROUPS_TEXT_MAX + 1];
  int rc = v->type == SDM_VALUE_STRING ? sdm_group_names_parse(v->string, names) : refuse(r, what, v);
  if (rc == 0) out->text = v->string;
  return rc;
}

int sdm_rule_parse(const sdm_rule *r, const char *what, const sdm_value *given, sdm_setting_value *out) {
  switch (r->kind) {
    case SDM_RULE_INT: return parse_int(r, what, given, out);
    case SDM_RULE_DOUBLE: return parse_number(r, what, given, out);
    case SDM_RULE_BOOL: return parse_bool(r, what, given, out);
    case SDM_RULE_WORD: return parse_word(r, what, given, out);
    case SDM_RULE_SCRIPT: return parse_script(r, what, given, out);
    case SDM_RULE_GROUPS: return parse_groups(r, what, given, out);
    default: return parse_policy(r, what, given, out);
  }
}

const char *sdm_rule_word(const sdm_rule *r, int64_t value) {
  static const char *const policies[] = { "", "delete", "compact", "compact,delete" };
  if (r->kind == SDM_RULE_POLICY) return policies[value & 3];
  for (const sdm_word *w = r->words; w->text; w++) {
    if (w->value == value) return w->text;
  }
  return "";
}
