#include "log/bare.h"

#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "log/attach.h"
#include "log/offsets.h"
#include "log/state.h"
#include "os/stamp.h"
#include "segment/lost.h"

/* ---- the files ---- */

static void set_start(sdm_log *l, int64_t kept) {
  sdm_mutex_lock(&l->lock);
  int64_t start = l->count ? l->segments[0]->base_offset : 0;
  l->bare_start = l->bare_recorded_start = sdm_max(start, sdm_max(kept, l->bare_state.log_start));
  if (l->bare_start > l->bare_end.sealed_end) l->bare_start = l->bare_end.sealed_end;
  const sdm_state_file *state = &l->bare_state;
  atomic_store(&l->bare_native, state->clean && state->foreign_end == 0 && state->end == l->bare_end.sealed_end &&
                                atomic_load(&l->bare_cleaned_end) == state->cleaned_end);
  sdm_mutex_unlock(&l->lock);
}

/* Every writer, a broker too, removes the marker before it changes a partition. */
static uint64_t shutdown_stamp(const sdm_log *l) {
  return l->env ? sdm_file_stamp(l->env->fs, l->env->root, SDM_CLEAN_SHUTDOWN_NAME) : 0;
}

/* Lists the directory again, unless the store has been shut down ever since `stamp` was taken. */
static int update_names(sdm_log *l, uint64_t stamp, sdm_names *names) {
  if (stamp != 0 && stamp == shutdown_stamp(l)) return 0;
  sdm_names_clear(names);
  return l->fs->list(l->fs, l->dir, names);
}

/* A broker's segments are told by its snapshots; it may have cleaned them. */
static int read_state(sdm_log *l, uint64_t stamp, sdm_names *names) {
  sdm_state_file state;
  int rc = sdm_log_state_read(l->fs, l->dir, &state);
  if (rc == 0) rc = update_names(l, stamp, names);
  if (rc < 0) return rc;
  int64_t broker_end = sdm_broker_end(names);
  sdm_mutex_lock(&l->lock);
  l->bare_state = state;
  atomic_store(&l->bare_cleaned_end, state.sequence == 0 || state.damaged ? INT64_MAX : sdm_max(state.cleaned_end, broker_end));
  sdm_mutex_unlock(&l->lock);
  return 0;
}

static int refresh(sdm_log *l, uint64_t stamp, sdm_names *names) {
  int64_t start = -1;
  sdm_names_clear(names);
  int rc = sdm_log_reload_bare(l, names);
  if (rc == 0) rc = read_state(l, stamp, names);
  if (rc < 0) return rc;
  sdm_mutex_lock(&l->lock);
  sdm_segment *last = sdm_segment_ref(l->active);
  bool only = l->count == 1;
  sdm_mutex_unlock(&l->lock);
  rc = sdm_bare_find_end(l, last, only);
  sdm_segment_unref(last);
  if (rc == 0) rc = sdm_offsets_of_log(l, SDM_LOG_START_CHECKPOINT, &start);
  if (rc < 0) return rc == SDM_NOT_FOUND ? SDM_BUSY : rc;
  set_start(l, start);
  return 0;
}

/* A broker that is cleaning or deleting changes the files between a look at the folder and one at them. */
static int attach_or_refresh(sdm_log *l, int tries, sdm_names *names) {
  sdm_log_warm(l);
  uint64_t stamp = shutdown_stamp(l);
  if (stamp != 0 && stamp == atomic_load(&l->bare_stamp)) return 0;
  int rc = sdm_attach_current_page(l, tries);
  if (rc != 0) return rc < 0 ? rc : 0;
  rc = SDM_BUSY;
  for (int i = 0; rc == SDM_BUSY && i < SDM_AWAIT_MAX; i++) {
    if (i > 0) sdm_log_pause(i - 1);
    rc = refresh(l, stamp, names);
  }
  if (rc == 0 && (rc = sdm_attach_leftover_page(l)) == 1) return 0;
  if (rc == 0) atomic_store(&l->bare_stamp, stamp);
  return rc == SDM_BUSY ? sdm_fail(SDM_BUSY, "%s: its segments keep changing; try again", l->dir) : rc;
}

int sdm_bare_refresh(sdm_log *l) {
  sdm_names names = {0};
  int rc = attach_or_refresh(l, 1, &names);
  sdm_names_clear(&names);
  return rc;
}

/* ---- what is missing ---- */

enum { PATIENCE = 8 };

/* What a broker just deletes or puts in its place may look as if it was missing. */
static int check_none_lost(sdm_log *l, const sdm_names *names) {
  int rc = sdm_check_none_lost_in(l->fs, l->dir, names);
  for (int i = 1; rc == SDM_CORRUPT && i < PATIENCE; i++) {
    sdm_log_pause(i);
    rc = sdm_check_none_lost(l->fs, l->dir);
  }
  return rc;
}

int sdm_bare_check_end(sdm_log *l, sdm_end *out) {
  sdm_end e;
  sdm_mutex_lock(&l->lock);
  memcpy(&e, &l->bare_end, sizeof e);
  int64_t told = l->bare_state.clean ? l->bare_state.end : 0;
  sdm_mutex_unlock(&l->lock);
  if (out) memcpy(out, &e, sizeof e);
  if (e.sealed_end >= told) return 0;
  return sdm_fail(SDM_CORRUPT, "%s/%020lld.log is intact up to position %lld and offset %lld, but " SDM_STATE_NAME " lists "
      "records up to offset %lld: "
      "the segment is truncated or corrupt", l->dir, (long long)e.active_base, (long long)e.position, (long long)e.sealed_end, (long long)told);
}

/* The indexes are opened by name, so after a compaction they are those of another .log. */
static bool is_replaced(const sdm_segment *s) {
  char *path = sdm_segment_path(s->dir, s->base_offset, SDM_FILE_LOG, s->suffix);
  int rc = path ? sdm_segment_check_name(s, path) : 0;
  sdm_free(path);
  return rc == SDM_NOT_FOUND;
}

int sdm_bare_check_cut(sdm_log *l, sdm_segment *s, int64_t size, int64_t next_offset) {
  for (int i = 0; i < PATIENCE; i++) {
    sdm_told told;
    int64_t max_timestamp = -1;
    if (i > 0) sdm_log_pause(i);
    sdm_segment_told(s, &told);
    if (is_replaced(s)) return 0;
    int rc = told.latest.offset >= next_offset ? sdm_log_max_timestamp(l, s, &max_timestamp) : 0;
    if (rc < 0 || !sdm_told_more(&told, size, next_offset, max_timestamp)) return rc;
  }
  return sdm_fail(SDM_CORRUPT, "%s/%020lld.log%s is truncated: it ends at byte %lld, but its indexes point past the end", l->dir,
                  (long long)s->base_offset, s->suffix, (long long)size);
}

int sdm_bare_open(sdm_log *l) {
  enum { TRIES = 30 };
  l->bare_end.active_base = l->bare_stop = -1;
  atomic_store(&l->bare_cleaned_end, INT64_MAX);
  sdm_names names = {0}; /* It stays empty if a writer's page is attached. */
  int rc = attach_or_refresh(l, TRIES, &names);
  if (rc == 0) rc = check_none_lost(l, &names);
  sdm_names_clear(&names);
  return rc;
}
