#include "serde/json_scan.h"

#include <stdint.h>
#include <string.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "base/text.h"

static const char ESCAPED[] = "\"\\/bfnrt", MEANT[] = "\"\\/\b\f\n\r\t";

static int hex_value(char c) {
  int lower = c | 0x20;
  return sdm_is_digit(c) ? c - '0' : lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

static const char *fail(sdm_json_scanner *s, const char *at, const char *expected) {
  s->failed_at = at;
  s->expected = expected;
  return NULL;
}

/* Returns the first quote, backslash or control character. */
static inline const char *skip_plain(const char *p, [[maybe_unused]] const char *end) {
#ifdef __SSE2__
  for (; end - p >= 16; p += 16) {
    __m128i bytes = _mm_loadu_si128((const void *)p);
    __m128i controls = _mm_cmpeq_epi8(_mm_min_epu8(bytes, _mm_set1_epi8(' ' - 1)), bytes);
    __m128i quotes = _mm_cmpeq_epi8(bytes, _mm_set1_epi8('"'));
    __m128i backslashes = _mm_cmpeq_epi8(bytes, _mm_set1_epi8('\\'));
    int found = _mm_movemask_epi8(_mm_or_si128(controls, _mm_or_si128(quotes, backslashes)));
    if (found != 0) return p + __builtin_ctz((unsigned)found);
  }
#endif
  while ((uint8_t)*p >= ' ' && *p != '"' && *p != '\\') p++;
  return p;
}

/* Skips the rest of a string, from where skip_plain has stopped. */
[[gnu::noinline]] static const char *skip_escaped(sdm_json_scanner *s, const char *p) {
  for (;; p = skip_plain(p + 1, s->end)) {
    if (*p == '"') return p + 1;
    if (*p != '\\') return fail(s, p, "a closing quote");
    if (*++p == '"') continue;
    if (*p != 'u') {
      if (!*p || !strchr(ESCAPED, *p)) return fail(s, p, "an escape sequence");
      continue;
    }
    for (int i = 0; i < 4; i++) {
      if (hex_value(*++p) < 0) return fail(s, p, "an escape sequence");
    }
  }
}

static inline const char *skip_string(sdm_json_scanner *s, const char *p) {
  p = skip_plain(p + 1, s->end);
  return *p == '"' ? p + 1 : skip_escaped(s, p);
}

static const char *skip_number(const char *p) {
  p += *p == '-';
  if (!sdm_is_digit(*p)) return NULL;
  p = *p == '0' ? p + 1 : sdm_skip_digits(p);
  if (*p == '.' && sdm_is_digit(p[1])) p = sdm_skip_digits(p + 1);
  if ((*p | 0x20) != 'e') return p;
  const char *exponent = p + 1 + (p[1] == '+' || p[1] == '-');
  return sdm_is_digit(*exponent) ? sdm_skip_digits(exponent) : p;
}

static bool is_word(char c) {
  return sdm_is_digit(c) || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '.' || c == '+' ||
         c == '-';
}

static const char *skip_word(sdm_json_scanner *s, const char *p) {
  const char *after = skip_number(p);
  if (after && !is_word(*after)) return after;
  for (after = p; is_word(*after);) after++;
  bool is_literal = (after - p == 4 && (memcmp(p, "null", 4) == 0 || memcmp(p, "true", 4) == 0)) ||
                    (after - p == 5 && memcmp(p, "false", 5) == 0);
  if (is_literal) return after;
  return fail(s, after == s->end ? after : p, "a value");
}

static const char *skip_container(sdm_json_scanner *s, const char *p, int depth);

static inline const char *skip_value(sdm_json_scanner *s, const char *p, int depth) {
  if (*p == '"') return skip_string(s, p);
  return *p == '{' || *p == '[' ? skip_container(s, p, depth) : skip_word(s, p);
}

static const char *skip_container(sdm_json_scanner *s, const char *p, int depth) {
  if (depth == SDM_JSON_DEPTH_MAX) return fail(s, p, SDM_JSON_DEPTH_RULE);
  char closing = *p == '{' ? '}' : ']';
  p = sdm_json_skip_space(p + 1);
  if (*p == closing) return p + 1;
  for (sdm_json_member m = {0};; p = sdm_json_skip_space(p + 1)) {
    if (closing == '}') {
      if (*p != '"') return fail(s, p, "a name in double quotes");
      if (!(m.name_end = skip_string(s, m.name = p))) return NULL;
      p = sdm_json_skip_space(m.name_end);
      if (*p != ':') return fail(s, p, "':'");
      p = sdm_json_skip_space(p + 1);
    }
    if (!(m.value_end = skip_value(s, m.value = p, depth + 1))) return NULL;
    if (depth == 0 && s->visit) s->visit(s->context, &m);
    p = sdm_json_skip_space(m.value_end);
    if (*p == closing) return p + 1;
    if (*p != ',') return fail(s, p, closing == '}' ? "',' or '}'" : "',' or ']'");
  }
}

const char *sdm_json_scan(sdm_json_scanner *s, const char *p) { return skip_value(s, p, 0); }

/* The code unit of the \u escape at `p`, or -1. */
static int32_t unit_at(const char *p, const char *end) {
  if (end - p < 6 || p[0] != '\\' || p[1] != 'u') return -1;
  int32_t unit = 0;
  for (int i = 2; i < 6; i++) {
    if (hex_value(p[i]) < 0) return -1;
    unit = unit * 16 + hex_value(p[i]);
  }
  return unit;
}

static char *put_utf8(char *out, int32_t code) {
  int tail = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
  *out++ = (char)(tail == 0 ? code : (0xff80 >> tail) | (code >> 6 * tail));
  while (tail-- > 0) *out++ = (char)(0x80 | ((code >> 6 * tail) & 0x3f));
  return out;
}

char *sdm_json_unquote(char *out, const char *p, const char *end) {
  for (p++, end--; p < end;) {
    if (*p != '\\') {
      *out++ = *p++;
    } else if (p[1] != 'u') {
      const char *escape = p[1] == '"' ? ESCAPED : strchr(ESCAPED, p[1]);
      if (!escape) return NULL;
      *out++ = MEANT[escape - ESCAPED];
      p += 2;
    } else {
      int32_t code = unit_at(p, end);
      if (code < 0 || (code >= 0xdc00 && code <= 0xdfff)) return NULL;
      p += 6;
      if (code >= 0xd800 && code < 0xdc00) {
        int32_t low = unit_at(p, end);
        if (low < 0xdc00 || low > 0xdfff) return NULL;
        code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
        p += 6;
      }
      out = put_utf8(out, code);
    }
  }
  return out;
}

char *sdm_json_minify(char *out, const char *p, const char *end) {
  for (bool in_string = false; p < end; p++) {
    if (in_string && *p == '\\' && p + 1 < end) {
      *out++ = *p++;
    } else if (*p == '"') {
      in_string = !in_string;
    }
    if (in_string || !sdm_json_is_space(*p)) *out++ = *p;
  }
  return out;
}

bool sdm_is_utf8(const char *text, const char *text_end) {
  const uint8_t *p = (const uint8_t *)text, *end = (const uint8_t *)text_end;
  while (p < end) {
    uint64_t word = 0x80;
    if (end - p >= 8) memcpy(&word, p, 8);
    if (!(word & 0x8080808080808080u) || *p < 0x80) {
      p += word & 0x8080808080808080u ? 1 : 8;
      continue;
    }
    int tail = *p < 0xe0 ? 1 : *p < 0xf0 ? 2 : 3;
    if (*p < 0xc2 || *p > 0xf4 || end - p <= tail) return false;
    uint8_t low = *p == 0xe0 ? 0xa0 : *p == 0xf0 ? 0x90 : 0x80;
    uint8_t high = *p == 0xed ? 0x9f : *p == 0xf4 ? 0x8f : 0xbf;
    if (p[1] < low || p[1] > high) return false;
    for (int i = 2; i <= tail; i++) {
      if ((p[i] & 0xc0) != 0x80) return false;
    }
    p += tail + 1;
  }
  return true;
}
