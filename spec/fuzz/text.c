/* The JSON scanner, and the text of decimals, times and floating-point numbers. Each function gets
** exactly the room that its header promises. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "fuzz/fuzz.h"
#include "serde/json_scan.h"
#include "serde/logical.h"
#include "serde/spelling.h"

static char *allocate(size_t size) {
  char *memory = malloc(size ? size : 1);
  MUST(memory);
  return memory;
}

static void check_member(void *context, const sdm_json_member *m) {
  (void)context;
  MUST(m->value < m->value_end);
  if (!m->name) return;
  char *name = allocate((size_t)(m->name_end - m->name));
  sdm_json_unquote(name, m->name, m->name_end);
  free(name);
}

static void check_json(const uint8_t *data, size_t size) {
  char *text = memcpy(allocate(size + 1), data, size), *minified = allocate(size + 1);
  text[size] = '\0';
  sdm_json_scanner s = {.end = text + size, .visit = check_member};
  const char *end = sdm_json_scan(&s, text);
  MUST(end ? end <= s.end : s.failed_at >= text && s.failed_at <= s.end && s.expected);
  if (end) {
    char *minified_end = sdm_json_minify(minified, text, end);
    *minified_end = '\0';
    s.end = minified_end;
    MUST(sdm_json_scan(&s, minified) == minified_end);
    if (*text == '-' || (*text >= '0' && *text <= '9'))
      MUST(sdm_read_real(minified) == strtod(minified, NULL));
  }
  free(text);
  free(minified);
}

static void check_real(double value, bool is_single) {
  char text[SDM_SPELLING_ROOM];
  if (!isfinite(value)) return;
  *sdm_spell_real(text, value, is_single) = '\0';
  MUST((is_single ? strtof(text, NULL) : strtod(text, NULL)) == value);
}

static void check_numbers(const uint8_t *data, size_t size) {
  union {
    int64_t n;
    int16_t scale;
    double real;
    float single;
  } head;
  memcpy(&head, data, sizeof head);
  char time[SDM_TIME_ROOM];
  MUST(sdm_date_text(time, (int32_t)head.n) < sizeof time);
  for (int64_t per_second = 1; per_second <= 1000000000; per_second *= 1000) {
    MUST(sdm_time_text(time, head.n, per_second) < sizeof time);
    MUST(sdm_timestamp_text(time, head.n, per_second) < sizeof time);
  }
  check_real(head.real, false);
  check_real(head.single, true);
  size_t room = sdm_decimal_room(size - sizeof head, head.scale);
  if (room == 0) return;
  char *text = allocate(room);
  MUST(sdm_decimal_text(text, data + sizeof head, size - sizeof head, head.scale) <= room);
  free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  sdm_is_utf8((const char *)data, (const char *)data + size);
  check_json(data, size);
  if (size >= 8) check_numbers(data, size);
  return 0;
}
