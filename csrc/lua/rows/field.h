/* A piece of text that something else owns. */
#ifndef SDM_LUA_ROWS_FIELD_H
#define SDM_LUA_ROWS_FIELD_H

#include <stddef.h>
#include <string.h>

typedef struct sdml_field {
  const char *text; /* NULL stands for null, where that is possible */
  size_t size;
} sdml_field;

static inline sdml_field sdml_field_between(const char *start, const char *end) {
  return (sdml_field){start, (size_t)(end - start)};
}

static inline bool sdml_field_equals(sdml_field a, sdml_field b) {
  return a.size == b.size && memcmp(a.text, b.text, a.size) == 0;
}

static inline int sdml_count_line_feeds(const char *p, const char *end) {
  int count = 0;
  for (; (p = memchr(p, '\n', (size_t)(end - p))); p++) count++;
  return count;
}

#endif
