#include "log/key_removals.h"

#include "log/state.h"

int64_t sdm_log_key_removals(sdm_log *l) {
  if (l->control) return atomic_load(&sdm_control_key_removals(l->control)->ended);
  sdm_mutex_lock(&l->lock);
  int64_t count = l->bare_state.key_removals;
  sdm_mutex_unlock(&l->lock);
  return count;
}

int sdm_key_removal_begin(sdm_log *l) {
  return sdm_log_raise_key_removals(l, sdm_log_key_removals(l) + 1);
}

void sdm_key_removal_end(sdm_log *l) {
  sdm_shared_key_removals *shared = sdm_control_key_removals(l->control);
  int64_t begun = atomic_load(&shared->begun);
  if (atomic_load(&shared->ended) == begun) return;
  atomic_store(&shared->ended, begun);
  sdm_log_announce_bounds(l);
}
