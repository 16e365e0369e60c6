#include "config/group_names.h"

#include <string.h>

#include "base/err.h"
#include "base/xxh.h"

#define PREFIX "config 'retention.groups': "

typedef struct span {
  const char *from, *to;
} span;

static span trimmed(span s) {
  while (s.from < s.to && *s.from == ' ') s.from++;
  while (s.from < s.to && s.to[-1] == ' ') s.to--;
  return s;
}

static int check_name(span name) {
  if (name.from == name.to) return sdm_fail(SDM_MISUSE, PREFIX "a group name is empty");
  if (*name.from == '[') return sdm_fail(SDM_MISUSE, PREFIX "a group name cannot start with '['");
  for (const char *p = name.from; p < name.to; p++) {
    if ((unsigned char)*p >= ' ' && *p != 0x7f) continue;
    return sdm_fail(SDM_MISUSE, PREFIX "a group name cannot contain control characters");
  }
  return 0;
}

bool sdm_group_names_has(const char *list, const char *name, size_t size) {
  while (*list) {
    size_t n = strcspn(list, ",");
    if (n == size && memcmp(list, name, n) == 0) return true;
    list += n + (list[n] != 0);
  }
  return false;
}

uint64_t sdm_group_names_hash(const char *list) { return sdm_hash64(list, strlen(list)); }

static int add_name(char *list, int *count, span name) {
  size_t used = strlen(list), size = (size_t)(name.to - name.from);
  int rc = check_name(name);
  if (rc < 0 || sdm_group_names_has(list, name.from, size)) return rc;
  if (++*count > SDM_GROUPS_MAX || used + (used > 0) + size > SDM_GROUPS_TEXT_MAX) {
    return sdm_fail(SDM_MISUSE, PREFIX "the limit is %d groups and %d bytes", SDM_GROUPS_MAX,
                    SDM_GROUPS_TEXT_MAX);
  }
  if (used > 0) list[used++] = ',';
  memcpy(list + used, name.from, size);
  return 0;
}

int sdm_group_names_parse(const char *text, char out[SDM_GROUPS_TEXT_MAX + 1]) {
  span all = trimmed((span){text, text + strlen(text)});
  int count = 0;
  memset(out, 0, SDM_GROUPS_TEXT_MAX + 1);
  /* kafka-configs.sh takes a list in brackets. */
  if (all.to - all.from >= 2 && *all.from == '[' && all.to[-1] == ']') {
    all = trimmed((span){all.from + 1, all.to - 1});
  }
  if (all.from == all.to) return 0;
  for (;;) {
    const char *comma = memchr(all.from, ',', (size_t)(all.to - all.from));
    int rc = add_name(out, &count, trimmed((span){all.from, comma ? comma : all.to}));
    if (rc < 0 || !comma) return rc;
    all.from = comma + 1;
  }
}
