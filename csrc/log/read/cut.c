#include "log/read/cut.h"

#include "log/journal/parts.h"

/* Finds the newest part below `*end` whose commit is at most `limit`, and moves `*end` before the
** newer ones. Returns false if the page no longer lists that many. */
static bool rewind_to(const sdm_log *l, uint64_t limit, int64_t *end, uint64_t *newest) {
  sdm_parts *parts = l->control ? sdm_parts_of(l->control) : NULL;
  uint64_t count = parts ? atomic_load(&parts->count) : 0, i = count;
  for (; i > 0; i--) {
    uint64_t number = atomic_load(&parts->recent[(i - 1) % SDM_RECENT_PARTS].number);
    int64_t first = atomic_load(&parts->recent[(i - 1) % SDM_RECENT_PARTS].first);
    /* The next part overwrites an entry before it raises the count. */
    if (atomic_load(&parts->count) - i >= SDM_RECENT_PARTS - 1) return false;
    if (number == 0 || first >= *end) continue;
    if (number <= limit) {
      if (number > *newest) *newest = number;
      return true;
    }
    *end = first;
  }
  return true;
}

static int read_ends(sdm_log *const *logs, size_t count, uint64_t limit, int64_t *ends,
                     uint64_t *newest) {
  for (size_t i = 0; i < count; i++) {
    int rc = sdm_log_latest_after(logs[i], i > 0 ? logs[i - 1] : NULL, &ends[i]);
    if (rc < 0) return rc;
    if (count > 1 && !rewind_to(logs[i], limit, &ends[i], newest)) return 0;
  }
  return 1;
}

/* Commits are decided in the order of their numbers. The first pass finds the newest one that these
** partitions show, and the second takes each as of that one. */
int sdm_logs_cut(sdm_log *const *logs, size_t count, int64_t *ends) {
  for (;;) {
    uint64_t newest = 0;
    int rc = read_ends(logs, count, UINT64_MAX, ends, &newest);
    if (rc == 1 && newest > 0) rc = read_ends(logs, count, newest, ends, &(uint64_t){0});
    if (rc != 0) return rc < 0 ? rc : 0;
  }
}
