#include "serde/output.h"

#include <string.h>

#include "serde/json_scan.h"
#include "serde/spelling.h"

void sdm_output_limit(sdm_output *o, size_t input_size, int items_per_byte) {
  int64_t size = input_size < SDM_SERDE_TEXT_MAX ? (int64_t)input_size : SDM_SERDE_TEXT_MAX;
  o->items_left = SDM_SERDE_ITEMS_BASE + items_per_byte * size;
  if (o->items_left > INT32_MAX / 2) o->items_left = INT32_MAX / 2; /* Positions are ints. */
  o->text_left = SDM_SERDE_TEXT_BASE + SDM_SERDE_TEXT_PER_BYTE * size;
  if (o->text_left > SDM_SERDE_TEXT_MAX) o->text_left = SDM_SERDE_TEXT_MAX;
}

char *sdm_room_grow(sdm_output *o, sdm_room *r, size_t extra) {
  size_t capacity = r->size + extra > 2 * r->capacity ? r->size + extra : 2 * r->capacity;
  char *data = o->allocate(o, capacity);
  if (r->size > 0) memcpy(data, r->data, r->size);
  r->data = data;
  r->capacity = capacity;
  return data + r->size;
}

bool sdm_output_text(sdm_output *o, const char *p, size_t size) {
  if (!sdm_output_spend(o, 0, size)) return false;
  o->sink->text(o, p, size);
  return true;
}

/* Most strings are short and ASCII. The last word overlaps the one before it. */
static bool is_ascii(const char *p, size_t size) {
  uint64_t bits = 0, word;
  if (size < 8) {
    while (size > 0) bits |= (uint8_t)p[--size];
  } else {
    memcpy(&bits, p + size - 8, 8);
    for (size_t i = 0; i + 8 < size; i += 8) {
      memcpy(&word, p + i, 8);
      bits |= word;
    }
  }
  return !(bits & 0x8080808080808080u);
}

bool sdm_output_checked_text(sdm_output *o, const char *p, size_t size) {
  if (!is_ascii(p, size) && !sdm_is_utf8(p, p + size))
    return sdm_output_fail(o, "a string is not valid UTF-8");
  return sdm_output_text(o, p, size);
}

bool sdm_output_json(sdm_output *o, const char *p, size_t size) {
  if (!sdm_output_spend(o, 0, size) || !sdm_is_utf8(p, p + size)) return false;
  char *copy = memcpy(sdm_room_for(o, &o->scratch, size + 1), p, size);
  copy[size] = '\0';
  sdm_json_scanner s = {.end = copy + size};
  const char *after = sdm_json_scan(&s, copy + strspn(copy, " \t\r\n"));
  if (!after || after + strspn(after, " \t\r\n") != s.end) return false;
  char *end = sdm_json_minify(copy, copy, after);
  *end = '\0';
  o->sink->json(o, copy, (size_t)(end - copy));
  return !o->error;
}

/* The parser below trusts its text, whose depth the scanner has limited. */

static char *parse_string(sdm_output *o, char *p, bool is_key) {
  char *end = p + 1;
  while (*end != '"') end += *end == '\\' ? 2 : 1;
  char *text_end = sdm_json_unquote(p, p, ++end);
  if (!text_end) sdm_output_fail(o, "a JSON string has an unpaired surrogate");
  (is_key ? o->sink->key : o->sink->text)(o, p, text_end ? (size_t)(text_end - p) : 0);
  return end;
}

static void set_spelling(sdm_output *o, const char *p, const char *end) {
  o->spelling = p;
  o->spelling_size = (size_t)(end - p);
}

static char *parse_number(sdm_output *o, char *p) {
  char *digits = p + (*p == '-'), *end = digits;
  int64_t n = 0;
  bool overflows = false;
  for (; *end >= '0' && *end <= '9'; end++) {
    overflows |= __builtin_mul_overflow(n, 10, &n);
    overflows |= __builtin_add_overflow(n, *p == '-' ? '0' - *end : *end - '0', &n);
  }
  if (*end == '.' || *end == 'e' || *end == 'E') {
    o->sink->real(o, sdm_read_real(p), false);
    if (*end == '.') end++;
    while (*end >= '0' && *end <= '9') end++;
    bool is_plain = (*end | 0x20) != 'e' && end - digits <= 15 && end[-1] != '0' &&
                    (*digits != '0' || strncmp(digits, "0.0000", 6) != 0);
    if (is_plain) return end;
    end += strspn(end, "0123456789eE+-");
    set_spelling(o, p, end);
    return end;
  }
  if (*p == '-' && *digits == '0') set_spelling(o, p, end);
  if (overflows) {
    o->is_digits = true;
    o->sink->text(o, p, (size_t)(end - p));
  } else {
    o->sink->integer(o, n);
  }
  return end;
}

static char *parse_value(sdm_output *o, char *p) {
  switch (*p) {
  case '"': return parse_string(o, p, false);
  case 'n': o->sink->null(o); return p + 4;
  case 't': o->sink->boolean(o, true); return p + 4;
  case 'f': o->sink->boolean(o, false); return p + 5;
  case '[':
  case '{': break;
  default: return parse_number(o, p);
  }
  bool is_object = *p++ == '{';
  o->sink->open(o, is_object, 0);
  for (int count = 1; *p != '}' && *p != ']'; count++) {
    if (is_object) p = parse_string(o, p, true) + 1;
    p = parse_value(o, p);
    o->sink->put(o, is_object ? 0 : count);
    p += *p == ',';
  }
  o->sink->close(o, is_object);
  return p + 1;
}

void sdm_output_parsed(sdm_output *o, char *p, size_t size) {
  if (size > 0) parse_value(o, p);
}
