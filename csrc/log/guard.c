/* Before an operation: may it be done, and the lock under which it is done. */
#include "log/journal/parts.h"
#include "log/log.h"
#include "log/stage.h"
#include "segment/recover_files.h"

int sdm_log_topic_deleted(const sdm_log *l) { return sdm_fail(SDM_UNKNOWN_TOPIC, "topic '%s' was deleted; reopen it", l->topic); }

int sdm_log_out_of_range(sdm_log *l, int64_t offset, int64_t end) {
  int rc = sdm_fail(SDM_OFFSET_OUT_OF_RANGE, "offset %lld is outside the log, which begins at %lld (log start offset) and ends at %lld (log end offset)",
                    (long long)offset, (long long)sdm_log_start(l), (long long)end);
  return l->env ? sdm_fail_within(rc, "%s-%d: ", l->topic, l->partition) : sdm_fail_within(rc, "%s: ", l->dir);
}

/* Of a replacement that is just being made, or whose maker has died, the folders tell whether it has been. */
static uint32_t gone(const sdm_log *l) {
  uint32_t gone = atomic_load_explicit(&l->control->deleted, memory_order_relaxed);
  if (gone != SDM_GONE_REPLACING) return gone;
  return sdm_log_in_place(l) == 1 ? SDM_GONE_NOT : SDM_GONE_REPLACED;
}

bool sdm_log_is_replaced(const sdm_log *l) { return l->control && gone(l) == SDM_GONE_REPLACED; }

/* A page that claims to be replaced must have left the partition's directory. One that claims to be
** deleted may still be there, but then beside the mark that a deletion writes first. */
static bool has_corrupt_flag(const sdm_log *l, uint32_t flag) {
  if (flag == SDM_GONE_NOT || flag == SDM_GONE_REPLACING) return false;
  if (flag > SDM_GONE_REPLACING) return true;
  bool may_be_marked = flag == SDM_GONE_DELETED &&
                       sdm_fs_info_in(l->fs, l->dir, SDM_DELETED_MARK, &(sdm_file_info){0}) != SDM_NOT_FOUND;
  return !may_be_marked && sdm_log_in_place(l) == 1;
}

static int check_deleted(const sdm_log *l) {
  if (gone(l) == SDM_GONE_NOT) return 0;
  uint32_t flag = atomic_load(&l->control->deleted);
  if (has_corrupt_flag(l, flag)) return sdm_fail(SDM_CORRUPT, "%s/%s is corrupt", l->dir, SDM_CONTROL_NAME);
  if (flag == SDM_GONE_DELETED) return sdm_log_topic_deleted(l);
  return sdm_fail(SDM_BUSY, "partition %s-%d was empty and has just been replaced by an import; try again", l->topic, l->partition);
}

/* Under the lock: who was replacing the folder has died. The topic may be deleted at any moment. */
static int settle(sdm_log *l) {
  uint32_t replacing = SDM_GONE_REPLACING;
  if (atomic_load_explicit(&l->control->deleted, memory_order_relaxed) != replacing) return 0;
  int rc = sdm_log_in_place(l);
  if (rc >= 0) atomic_compare_exchange_strong(&l->control->deleted, &replacing, rc == 1 ? SDM_GONE_NOT : SDM_GONE_REPLACED);
  return rc < 0 ? rc : 0;
}

/* Who only reads a page sees it made anew when another incarnation takes the partition over: that takes a moment. */
static int follow_incarnation(sdm_log *l) {
  uint64_t now = 0;
  for (int i = 0; i < SDM_AWAIT_MAX; i++) {
    now = atomic_load_explicit(&l->control->incarnation, memory_order_acquire);
    if (now == l->incarnation) return 0;
    if (now & 1) break;                    /* those of an unfinished recovery are even */
    sdm_log_pause(i);
  }
  if (!(now & 1)) return sdm_fail(SDM_BUSY, "%s is being recovered by another process; try again", l->dir);
  sdm_mutex_lock(&l->lock);
  l->incarnation = now;
  l->generation = UINT64_MAX;
  sdm_mutex_unlock(&l->lock);
  return 0;
}

int sdm_log_check(sdm_log *l) {
  if (l->fork_count != sdm_fork_count()) return sdm_fail(SDM_FORKED, "the store was opened before fork; reopen it in the child process");
  if (atomic_load_explicit(&l->closed, memory_order_relaxed)) return sdm_fail(SDM_CLOSED, "the store is closed");
  if (!l->control) return 0;
  int rc = check_deleted(l);
  if (rc < 0 || l->writable || (rc = follow_incarnation(l)) < 0) return rc;
  return sdm_control_complete(l->control) && !atomic_load_explicit(&l->control->unlinked, memory_order_relaxed) ? 0 : sdm_control_corrupted(l->dir);
}

int sdm_log_check_writable(sdm_log *l) {
  int rc = sdm_log_check(l);
  if (rc < 0) return rc;
  if (!l->writable) return sdm_fail(SDM_READONLY, "%s was opened read-only", l->dir);
  int failed = atomic_load_explicit(&l->control->failed, memory_order_relaxed);
  if (failed == 0) return 0;
  if (failed == SDM_NOT_FOUND) {
    return sdm_fail(SDM_IO, "%s: the active segment was removed, replaced or truncated while in use; close the store in every process and open it again", l->dir);
  }
  return sdm_fail(SDM_IO, "%s is read-only because a flush failed; records past the durable offset may be lost. Close the store in every process and open it again", l->dir);
}

int sdm_log_check_going(sdm_log *l) {
  if (atomic_load_explicit(&l->env->stopping, memory_order_relaxed)) return sdm_fail(SDM_CLOSED, "the store is closing");
  return l->writable ? sdm_log_check_writable(l) : sdm_log_check(l);
}

/* The last owner of control->lock died, or failed half-way through a change of the files: what it had begun is finished or undone. Until that
** succeeds nobody gets the lock, and so nobody a list of segments with a hole in it.
*/
static int put_right(sdm_log *l) {
  int64_t active_base = sdm_control_end(l->control)->active_base;
  int rc = sdm_parts_settle(l);
  if (rc == 0) rc = sdm_stage_repair(l->control);
  if (rc == 0) rc = sdm_log_check_page(l);
  if (rc == 0) rc = sdm_recover_set(l->fs, l->dir, active_base);
  if (rc == 0) atomic_store(&l->control->unfinished, 0);
  sdm_control_note_edit(l->control, NULL);
  return rc;
}

int sdm_log_lock_metadata(sdm_log *l) {
  int rc = sdm_ranked_lock(&l->control->metadata, SDM_RANK_METADATA, l->owner, &(bool){0});
  if (rc == 0 && ((rc = sdm_log_check_page(l)) < 0 || (rc = check_deleted(l)) < 0)) sdm_log_unlock_metadata(l);
  return rc;
}

void sdm_log_unlock_metadata(sdm_log *l) { sdm_shared_mutex_unlock(&l->control->metadata); }

static int await_metadata(sdm_log *l) {
  int rc = sdm_log_lock_metadata(l);
  if (rc == 0) sdm_log_unlock_metadata(l);
  return rc;
}

/* Publishes a swap that is done. One that is still marked as running when its mutex is free has failed or crashed. */
static int conclude_swap(sdm_log *l, bool wait) {
  sdm_control *c = l->control;
  if (atomic_load(&c->swap_state) == SDM_SWAP_NONE) return 0;
  int rc = wait ? sdm_log_lock_metadata(l) : sdm_ranked_try(&c->metadata, SDM_RANK_METADATA, l->owner, &(bool){0});
  if (rc < 0 || (rc == 0 && !wait)) return rc;
  uint32_t state = atomic_load(&c->swap_state);
  if (state == SDM_SWAP_DONE) sdm_control_note_edit(c, &(sdm_edit){.from = c->swap_from, .to = c->swap_to, .added = c->swap_from});
  else if (state != SDM_SWAP_NONE) atomic_store(&c->unfinished, 1);
  atomic_store(&c->swap_state, SDM_SWAP_NONE);
  sdm_log_unlock_metadata(l);
  return 0;
}

/* A repair must not touch the files of a running swap. */
static int finish_changes(sdm_log *l, bool wait) {
  int rc = conclude_swap(l, wait);
  if (rc < 0 || !atomic_load(&l->control->unfinished)) return rc;
  rc = conclude_swap(l, true);
  return rc == 0 ? put_right(l) : rc;
}

int sdm_log_await_swap_locked(sdm_log *l) { return finish_changes(l, true); }

static inline int enter(sdm_log *l, bool died) {
  if (died) atomic_store(&l->control->unfinished, 1);  /* the next to lock is not told of the death again */
  int rc = sdm_log_check_page(l);
  if (rc == 0) rc = settle(l);
  if (rc == 0) rc = check_deleted(l);                  /* under the lock: from now on the folder is ours or nobody's */
  if (rc == 0) rc = finish_changes(l, false);
  if (rc < 0) sdm_log_unlock(l);
  return rc;
}

int sdm_log_lock(sdm_log *l) {
  bool died;
  int rc = sdm_ranked_lock(&l->control->lock, SDM_RANK_CONTROL, l->owner, &died);
  return rc < 0 ? rc : enter(l, died);
}

int sdm_log_lock_within(sdm_log *l, int ms) {
  bool died;
  sdm_shared_mutex *lock = &l->control->lock;
  int rc = sdm_ranked_try(lock, SDM_RANK_CONTROL, l->owner, &died);
  if (rc == 0 && ms > 0) rc = sdm_ranked_wait(lock, SDM_RANK_CONTROL, l->owner, ms, &died);
  return rc != 1 ? rc : (rc = enter(l, died)) < 0 ? rc : 1;
}

int sdm_log_lock_settled(sdm_log *l) {
  int rc = await_metadata(l);
  if (rc == 0) rc = sdm_log_lock(l);
  if (rc == 0 && (rc = sdm_log_await_swap_locked(l)) < 0) sdm_log_unlock(l);
  return rc;
}

void sdm_log_unlock_fairly(sdm_log *l) {
  bool wanted = sdm_shared_mutex_has_waiters(&l->control->lock);
  sdm_log_unlock(l);
  if (wanted) sdm_sleep(0.0002);
}

int sdm_log_tell_deleted(const sdm_log *l, int rc) {
  int gone = rc == SDM_NOT_FOUND && l->control ? check_deleted(l) : 0;
  return gone < 0 ? gone : rc;
}

int sdm_log_explain(const sdm_log *l, int rc) {
  if (rc != SDM_NOT_FOUND || !l->control || (rc = sdm_log_tell_deleted(l, rc)) != SDM_NOT_FOUND) return rc;
  return sdm_fail_within(SDM_IO, "a file of the open partition %s-%d is missing: ", l->topic, l->partition);
}

void sdm_log_pause(int attempt) {
  uint32_t word = 0;
  sdm_futex_wait(&word, 0, attempt + 1);
}
