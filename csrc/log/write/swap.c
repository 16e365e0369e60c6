#include "log/write/swap.h"

#include "base/mem.h"
#include "log/retired.h"
#include "log/segment_list.h"
#include "log/write/producer_snapshot.h"
#include "segment/swap_note.h"

static int remove_note(sdm_log *l) {
  return sdm_fs_unlink_in(l->fs, l->dir, SDM_SWAP_NAME);
}

static int retire_range(sdm_log *l, int64_t from, int64_t to, int64_t now) {
  sdm_segment **old;
  size_t count;
  int rc = sdm_log_refs_between(l, from, to, &old, &count);
  if (rc < 0) return rc;
  for (size_t i = 0; rc == 0 && i < count; i++) {
    if (old[i]->base_offset >= from && old[i]->base_offset < to) rc = sdm_retire(l, old[i], now);
  }
  sdm_segments_unref(old, count);
  return rc;
}

/* From here on there is no way back. The old segments are gone for good before the .swap is: what finds it knows which ones it replaces. */
static int switch_over(sdm_log *l, int64_t from, int64_t to, int64_t now) {
  int rc = retire_range(l, from, to, now);
  if (rc == 0) rc = l->fs->sync_dir(l->fs, l->dir, NULL);
  if (rc == 0) rc = sdm_segment_rename(l->fs, l->dir, from, ".swap", "");
  if (rc == 0) rc = l->fs->sync_dir(l->fs, l->dir, NULL);
  if (rc == 0) rc = remove_note(l);
  return rc;
}

/* The way back. What cannot be undone now, the next to lock undoes, or finishes if all of it is there: a .swap that stays must not meet the next
** cleaning.
*/
static int turn_back(sdm_log *l, int64_t from, int rc) {
  sdm_failure why = {0};
  sdm_failure_note(&why, rc);
  int undone = sdm_segment_unlink(l->fs, l->dir, from, ".swap");
  if (undone == 0) undone = sdm_segment_unlink(l->fs, l->dir, from, ".cleaned");
  if (undone == 0) undone = remove_note(l);
  if (undone == 0) atomic_store(&l->control->swap_state, SDM_SWAP_NONE);
  return sdm_failure_tell(&why);
}

static int replace_files(sdm_log *l, int64_t from, int64_t to, int64_t now) {
  int rc = sdm_producer_snapshots_drop_locked(l);
  if (rc == 0) rc = sdm_swap_note(l->fs, l->dir, from, to);
  if (rc == 0) rc = sdm_segment_rename(l->fs, l->dir, from, ".cleaned", ".swap");
  if (rc == 0) rc = l->fs->sync_dir(l->fs, l->dir, NULL);
  if (rc < 0) return turn_back(l, from, rc);
  rc = switch_over(l, from, to, now);
  if (rc == 0) atomic_store(&l->control->swap_state, SDM_SWAP_DONE);
  return rc;
}

/* Returns with control->metadata held. */
static int announce(sdm_log *l, int64_t from, int64_t to) {
  int rc = sdm_log_lock_settled(l);
  if (rc < 0) return rc;
  rc = sdm_log_sync_locked(l);
  if (rc == 0) rc = sdm_log_lock_metadata(l);
  if (rc == 0) {
    l->control->swap_from = from;
    l->control->swap_to = to;
    atomic_store(&l->control->swap_state, SDM_SWAP_RUNNING);
  }
  sdm_log_unlock(l);
  return rc;
}

int sdm_swap(sdm_log *l, int64_t from, int64_t to, int64_t now) {
  int rc = sdm_log_raise_cleaned(l, to);
  if (rc == 0) rc = announce(l, from, to);
  if (rc < 0) return rc;
  rc = replace_files(l, from, to, now);
  if (atomic_load(&l->control->swap_state) == SDM_SWAP_RUNNING) atomic_store(&l->control->unfinished, 1);
  sdm_log_unlock_metadata(l);
  if (rc < 0 || (rc = sdm_log_lock_settled(l)) < 0) return rc;
  rc = sdm_log_sync_locked(l);
  sdm_log_unlock(l);
  return rc;
}
