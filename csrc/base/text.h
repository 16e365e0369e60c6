/* Matching of typed words. <ctype.h> is avoided because it depends on the program's locale. */
#ifndef SDM_BASE_TEXT_H
#define SDM_BASE_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <string.h>

static inline int sdm_lower(char c) { return c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c; }
static inline bool sdm_is_letter(char c) { return sdm_lower(c) >= 'a' && sdm_lower(c) <= 'z'; }
static inline bool sdm_is_digit(char c) { return c >= '0' && c <= '9'; }

/* Also skips the no-break spaces of text that was copied from a web page. */
static inline const char *sdm_skip_spaces(const char *p) {
  for (;; p += 2) {
    p += strspn(p, " \t\r\n");
    if (strncmp(p, "\xc2\xa0", 2) != 0) return p;
  }
}

/* If *p begins with `word` in any letter case, moves *p past it and the surrounding spaces. */
static inline bool sdm_take_word(const char **p, const char *word) {
  const char *q = sdm_skip_spaces(*p);
  for (; *word; word++, q++) {
    if (sdm_lower(*q) != sdm_lower(*word)) return false;
  }
  *p = sdm_skip_spaces(q);
  return true;
}

static inline bool sdm_is_word(const char *text, const char *word) {
  return sdm_take_word(&text, word) && *text == '\0';
}

/* Whether the `size` bytes at `text` are, in any letter case, in the space-separated list. */
static inline bool sdm_is_listed(const char *text, size_t size, const char *list) {
  while (*list) {
    size_t length = strcspn(list, " "), i = 0;
    while (length == size && i < size && sdm_lower(text[i]) == list[i]) i++;
    if (i == length) return true;
    list += length + (list[length] == ' ');
  }
  return false;
}

#endif
