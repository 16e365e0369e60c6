/* Suggestions for a setting that does not exist.
**
** Names are compared word by word, and only typos are forgiven: a name that differs by a word (min
** and max, ms and mb, local and delete) has another meaning or unit.
*/
#include "base/text.h"
#include "config/config_parse.h"

static const char SEPARATORS[] = "._- ";

/* Allows two swapped letters, and in words of four or more one wrong, missing or extra letter. */
static bool is_typo(const char *given, size_t m, const char *word, size_t n) {
  size_t allowed = n >= 4;
  for (; m > 0 && n > 0 && sdm_lower(*given) == *word; m--, n--) given++, word++;
  while (m > 0 && n > 0 && sdm_lower(given[m - 1]) == word[n - 1]) m--, n--;
  if (m == 2 && n == 2) return sdm_lower(given[0]) == word[1] && sdm_lower(given[1]) == word[0];
  return m <= allowed && n <= allowed;
}

/* As in retentionMs. */
static bool same_letters(const char *given, const char *name) {
  for (;; given++, name++) {
    given += strspn(given, SEPARATORS);
    name += *name == '.';
    if (sdm_lower(*given) != *name) return false;
    if (!*name) return true;
  }
}

bool sdm_name_resembles(const char *given, const char *name) {
  if (same_letters(given, name)) return true;
  do {
    size_t m = strcspn(given, SEPARATORS), n = strcspn(name, ".");
    if (!is_typo(given, m, name, n)) return false;
    given += m + (given[m] != '\0');
    name += n + (name[n] != '\0');
  } while (*given && *name);
  return !*given && !strchr(name, '.');
}

const char *sdm_rule_nearest(const void *first, size_t stride, size_t count, const char *given) {
  const char *nearest = NULL;
  for (size_t i = 0; i < count; i++) {
    const char *name = *(const char *const *)(const void *)((const char *)first + i * stride);
    if (!sdm_name_resembles(given, name)) continue;
    if (nearest) return NULL;
    nearest = name;
  }
  return nearest;
}
