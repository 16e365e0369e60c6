#include "log/late_purges.h"

#include "base/clock.h"

/* The fields are loaded in the opposite order of their stores. */
sdm_late_purges sdm_late_purges_load(sdm_control *c) {
  sdm_shared_late_purges *shared = sdm_control_late_purges(c);
  sdm_late_purges late;
  late.count = atomic_load(&shared->count);
  late.recent_end = atomic_load(&shared->recent_end);
  late.recent_from = atomic_load(&shared->recent_from);
  late.end = atomic_load(&shared->end);
  return late;
}

void sdm_late_purges_store(sdm_control *c, sdm_late_purges late) {
  sdm_shared_late_purges *shared = sdm_control_late_purges(c);
  atomic_store(&shared->end, late.end);
  atomic_store(&shared->recent_from, late.recent_from);
  atomic_store(&shared->recent_end, late.recent_end);
  atomic_store(&shared->count, late.count);
}

sdm_late_purges sdm_log_late_purges(sdm_log *l) {
  if (l->control) return sdm_late_purges_load(l->control);
  sdm_mutex_lock(&l->lock);
  sdm_late_purges late = l->bare_state.late_purges;
  sdm_mutex_unlock(&l->lock);
  return late;
}

sdm_late_purges sdm_late_purges_add(sdm_late_purges late, int64_t end) {
  if (end < late.recent_end) late.recent_from = late.count;
  late.recent_end = end;
  late.end = sdm_max(late.end, end);
  late.count++;
  return late;
}

int64_t sdm_late_purges_end_since(sdm_late_purges late, int64_t seen) {
  if (seen == late.count) return 0;
  bool is_recent = seen >= late.recent_from && seen < late.count;
  return is_recent ? late.recent_end : late.end;
}
