/* Look-ups that first bring the segment list, or the end of the log, up to date. */
#include "log/bare.h"
#include "log/journal/parts.h"
#include "log/segment_list.h"

enum { PATIENCE_MS = 20 };

/* A list that was read without the lock is good until the change that it has waited for is over. */
static bool has_current_list(sdm_log *l, uint64_t generation) {
  sdm_control *c = l->control;
  if (l->listed_from != 0) return false;
  if (generation == l->generation) return true;
  return generation + 1 == l->unlocked_generation &&
         (atomic_load(&c->lock.word) != 0 || atomic_load(&c->swap_state) != SDM_SWAP_NONE);
}

/* Without the right to lock: looks again when the set changed while it was looking. */
static int sync_readonly(sdm_log *l) {
  enum { TRIES = SDM_AWAIT_MAX };
  sdm_end end;
  int rc = 0;
  for (int i = 0; i < TRIES; i++) {
    uint64_t generation = atomic_load_explicit(&l->control->generation, memory_order_acquire);
    if (has_current_list(l, generation)) return 0;
    sdm_control_read(l->control, &end);
    rc = sdm_log_reload(l, end.active_base);
    if (atomic_load_explicit(&l->control->generation, memory_order_acquire) != generation) continue;
    if (rc == SDM_NOT_FOUND && i + 1 < TRIES) { /* a swap or a deletion is on its way */
      sdm_log_await_change(l, i);
      continue;
    }
    if (rc == 0) l->generation = generation;
    return rc;
  }
  return rc < 0 ? rc : sdm_fail(SDM_BUSY, "%s: its segments keep changing; try again", l->dir);
}

static int sync_writable(sdm_log *l) {
  for (;;) {
    uint64_t generation = atomic_load_explicit(&l->control->generation, memory_order_acquire);
    if (has_current_list(l, generation)) return 0;
    int rc = sdm_log_lock_within(l, PATIENCE_MS);
    if (rc == 1) {
      rc = sdm_log_sync_unless_swapping(l);
      sdm_log_unlock(l);
      if (rc == 1) return 0;
    }
    if (rc == 0) rc = sdm_log_check(l);
    if (rc < 0 || sdm_log_reload_unlocked(l)) return rc;
    sdm_sleep(0.001);
  }
}

int sdm_log_sync(sdm_log *l) {
  if (!l->control) {
    if (atomic_exchange(&l->bare_stale, false)) atomic_store(&l->bare_stamp, 0);
    int rc = sdm_bare_refresh(l);
    if (rc < 0 || !l->control) return rc;
  }
  sdm_log_warm(l);
  return l->writable ? sync_writable(l) : sdm_log_tell_deleted(l, sync_readonly(l));
}

/* Returns true once the swap is over, and its result published or repaired. */
static bool outwait_swap(sdm_log *l) {
  sdm_shared_mutex *swap = &l->control->metadata;
  int rc = sdm_ranked_wait(swap, SDM_RANK_METADATA, l->owner, PATIENCE_MS, &(bool){0});
  if (rc == 1) sdm_shared_mutex_unlock(swap);
  if (rc == 1 && (rc = sdm_log_lock_within(l, PATIENCE_MS)) == 1) sdm_log_unlock(l);
  return rc != 0;
}

void sdm_log_await_change(sdm_log *l, int attempt) {
  enum { READONLY_TRIES = 5 }; /* It has nothing to wait on, and a swap takes a few syncs. */
  if (!l->control || !l->writable) {
    sdm_log_pause(attempt);
    bool is_swapping = l->control && atomic_load(&l->control->swap_state) != SDM_SWAP_NONE;
    if (is_swapping && attempt >= READONLY_TRIES) sdm_log_reload_unlocked(l);
    return;
  }
  while (!outwait_swap(l) && !sdm_log_reload_unlocked(l)) continue;
}

int sdm_log_steadily(sdm_log *l, int (*f)(sdm_log *l, void *context), void *context) {
  int rc = SDM_NOT_FOUND;
  for (int i = 0; rc == SDM_NOT_FOUND && i < SDM_AWAIT_MAX; i++) {
    if (i > 0) sdm_log_await_change(l, i - 1);
    rc = f(l, context);
    if (rc == SDM_NOT_FOUND) atomic_store(&l->bare_stale, true);
  }
  return sdm_log_explain(l, rc);
}

int sdm_log_segment_refs(sdm_log *l, int64_t below, sdm_segment ***out, size_t *count) {
  return sdm_log_segment_range(l, 0, below, out, count);
}

int sdm_log_segment_range(sdm_log *l, int64_t from, int64_t below, sdm_segment ***out,
                          size_t *count) {
  int64_t listed_from = l->listed_from;
  bool is_listed = listed_from != 0 && from >= listed_from &&
                   atomic_load(&l->control->generation) == l->generation;
  if (is_listed) sdm_log_warm(l);
  int rc = is_listed ? 0 : sdm_log_sync(l);
  return rc < 0 ? rc : sdm_log_refs_between(l, from, below, out, count);
}

/* In a bare directory that would be a look at every file, for each segment that a reader comes
** to. One that is closed is as it was, or its file is gone. */
static bool list_will_do(sdm_log *l, int64_t offset) {
  if (l->control || atomic_load(&l->bare_stale)) return false;
  sdm_mutex_lock(&l->lock);
  bool closed = l->count > 1 && offset >= l->segments[0]->base_offset &&
                offset < l->segments[l->count - 1]->base_offset;
  sdm_mutex_unlock(&l->lock);
  return closed;
}

int sdm_log_find(sdm_log *l, int64_t offset, sdm_segment **out, int64_t *next_base) {
  int rc = list_will_do(l, offset) ? 0 : sdm_log_sync(l);
  if (rc < 0) return rc;
  sdm_mutex_lock(&l->lock);
  ptrdiff_t i = sdm_segments_floor(l->segments, l->count, offset);
  *out = i >= 0 ? sdm_segment_ref(l->segments[i]) : NULL;
  *next_base = (size_t)(i + 1) < l->count ? l->segments[i + 1]->base_offset : INT64_MAX;
  sdm_mutex_unlock(&l->lock);
  return 0;
}

/* Who only reads may find the page just being made anew: it says nothing until that is over. */
static int read_page(sdm_log *l, sdm_end *out, uint64_t *number) {
  for (;;) {
    int rc = sdm_parts_read_end(l, out, number);
    if (rc < 0 || l->writable) return rc < 0 ? rc : sdm_log_check_page(l);
    if (atomic_load_explicit(&l->control->incarnation, memory_order_acquire) == l->incarnation)
      return 0;
    if ((rc = sdm_log_check(l)) < 0) return rc;
  }
}

int sdm_log_read_end(sdm_log *l, sdm_end *out, uint64_t *commit) {
  uint64_t number = 0;
  int rc = l->control ? 0 : sdm_bare_refresh(l);
  bool paged = l->control; /* from here on, whatever other threads find */
  if (rc == 0 && paged) rc = read_page(l, out, &number);
  if (rc != 0) return rc;
  if (!paged) sdm_bare_end(l, out);
  if (commit) *commit = number;
  return 0;
}

int sdm_log_earliest(sdm_log *l, int64_t *offset) {
  sdm_end e;
  int rc = sdm_log_check(l);
  if (rc == 0) rc = sdm_log_read_end(l, &e, NULL);
  if (rc == 0) *offset = sdm_log_start(l);
  return rc;
}

int sdm_log_latest(sdm_log *l, int64_t *offset) {
  sdm_end e;
  int rc = sdm_log_check(l);
  if (rc < 0) return rc;
  if (l->writable) {
    *offset = sdm_log_visible_end(l);
    return 0;
  }
  if ((rc = sdm_log_read_end(l, &e, NULL)) == 0) *offset = sdm_end_offset(&e);
  return rc;
}

int sdm_log_latest_after(sdm_log *l, const sdm_log *previous, int64_t *offset) {
  sdm_end e;
  bool same_store = previous && !l->control && !previous->control && l->env == previous->env;
  uint64_t stamp = same_store ? atomic_load(&previous->bare_stamp) : 0;
  if (stamp == 0 || stamp != atomic_load(&l->bare_stamp)) return sdm_log_latest(l, offset);
  sdm_bare_end(l, &e);
  *offset = sdm_end_offset(&e);
  return 0;
}
