/* What must be durable beyond the log's bytes: reserved offsets, the purge floor, the mark of an orderly close. */
#include "log/state.h"

#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "log/late_purges.h"
#include "log/reserve.h"

enum { FIRST_STEP = SDM_IMPLIED_RESERVATION / 2 };

int sdm_log_state_read(sdm_fs *fs, const char *dir, sdm_state_file *out) {
  uint8_t bytes[SDM_STATE_BYTES];
  size_t got = 0;
  int rc = sdm_fs_read_start(fs, dir, SDM_STATE_NAME, bytes, sizeof bytes, &got);
  if (rc < 0 && rc != SDM_NOT_FOUND) return rc;
  sdm_state_decode(bytes, got, out);
  out->damaged = out->damaged || (rc == 0 && out->sequence == 0);
  return 0;
}

void sdm_log_state_place(sdm_state_file *s, int64_t base) {
  if (!s->clean || s->end != base) return;
  s->position = 0;
  s->first_append_ms = -1;
}

/* The lost slot may have reserved one more step. In an empty log it was the first. */
bool sdm_log_state_estimate(sdm_state_file *s, int64_t end, int64_t recovery_point) {
  bool was_first = end == 0 && s->sequence == 0;
  s->cleaned_end = s->foreign_end = end;
  s->reserved_end = was_first ? SDM_IMPLIED_RESERVATION : sdm_add_sat(s->reserved_end, 2 * (int64_t)SDM_RESERVE_STEP_MAX);
  return s->sequence > 1 || (!was_first && recovery_point > 0);      /* Before a flush, any part of the file may be unwritten. */
}

/* An empty file would count as corrupt. */
static int remove_unwritten(sdm_log *l, const sdm_file *f, int rc) {
  sdm_failure why = {0};
  sdm_failure_note(&why, rc);
  l->fs->unlink(l->fs, f->path);
  return sdm_failure_tell(&why);
}

static sdm_expiry_marks marks_of(sdm_control *c) {
  sdm_shared_marks *marks = sdm_control_marks(c);
  return (sdm_expiry_marks){atomic_load(&marks->marked_from), atomic_load(&marks->receives_unmarked) != 0};
}

/* The next append saves a new start, because it has to reserve offsets again. */
void sdm_log_state_adopt_marks(sdm_control *c, sdm_expiry_marks saved, int64_t end) {
  if (saved.marked_from > end) atomic_store(&c->reserved_end, 0);
  atomic_store(&sdm_control_marks(c)->marked_from, saved.marked_from < end ? saved.marked_from : end);
  atomic_store(&sdm_control_marks(c)->receives_unmarked, saved.receives_unmarked);
}

static int write_slot(sdm_log *l, int64_t reserved_end, bool clean) {
  SDM_ASSERT(sdm_lock_is_held(&l->control->metadata));
  sdm_control *c = l->control;
  uint8_t slot[SDM_STATE_SLOT];
  sdm_file *f;
  sdm_end end, *e = &end;
  sdm_control_read(c, e);
  sdm_state_file s = {.sequence = c->state_sequence + 1, .clean = clean, .reserved_end = reserved_end,
                      .purge_floor = atomic_load(&c->purge_floor), .end = e->sealed_end, .position = e->position,
                      .cleaned_end = atomic_load(&c->cleaned_end), .first_append_ms = e->first_append_ms, .jitter_ms = e->jitter_ms,
                      .log_start = atomic_load(&c->log_start), .foreign_end = atomic_load(&c->foreign_end), .marks = marks_of(c),
                      .late_purges = sdm_late_purges_load(c), .crash_gap = *sdm_control_crash_gap(c),
                      .key_removals = atomic_load(&sdm_control_key_removals(c)->begun)};
  bool first = c->state_sequence == 0;
  bool created = first && sdm_fs_info_in(l->fs, l->dir, SDM_STATE_NAME, &(sdm_file_info){0}) == SDM_NOT_FOUND;
  bool is_implied = created && !clean && sdm_end_offset(e) == 0 && s.purge_floor < 0 && reserved_end <= SDM_IMPLIED_RESERVATION;
  int rc = sdm_log_check_page(l);
  if (rc == 0) rc = sdm_fs_open_in(l->fs, l->dir, SDM_STATE_NAME, SDM_OPEN_WRITE | SDM_OPEN_CREATE, &f);
  if (rc < 0) return rc;
  sdm_state_encode(&s, slot);
  c->clean_end = -1;                       /* a write that fails may have reached the disk all the same */
  rc = l->fs->write(f, slot, sizeof slot, (int64_t)(s.sequence % 2) * SDM_STATE_SLOT);
  if (rc == SDM_DISK_FULL && created) rc = remove_unwritten(l, f, rc);
  if (rc == 0 && !is_implied) rc = l->fs->sync(f);
  l->fs->close(f);
  if (rc == 0 && first) rc = l->fs->sync_dir(l->fs, l->dir, NULL);
  if (rc < 0) return rc;
  c->state_sequence = s.sequence;
  c->clean_end = clean ? s.end : -1;
  return 0;
}

/* A failure need not stop appends, since recovery reuses no offset even if the slot is lost. */
int sdm_log_state_sync_first(sdm_log *l) {
  sdm_file *f;
  if (l->control->state_sequence != 1 || atomic_load(&l->control->durable_end) > 0) return 0;
  int rc = sdm_fs_open_in(l->fs, l->dir, SDM_STATE_NAME, SDM_OPEN_WRITE, &f);
  if (rc < 0) return rc == SDM_NOT_FOUND ? 0 : rc;
  rc = l->fs->sync(f);
  l->fs->close(f);
  return rc;
}

/* Another thread may have reserved more since the caller chose `reserved_end`. */
int sdm_log_state_write_locked(sdm_log *l, int64_t reserved_end, bool clean) {
  SDM_ASSERT(sdm_lock_is_held(&l->control->lock));
  int rc = sdm_log_lock_metadata(l);
  if (rc < 0) return rc;
  if (clean) atomic_store(&l->control->reserved_end, 0);
  int64_t reserved = atomic_load(&l->control->reserved_end);
  rc = write_slot(l, reserved > reserved_end ? reserved : reserved_end, clean);
  sdm_log_unlock_metadata(l);
  return rc;
}

/* Steps grow, so that a busy partition pays one durable write in millions of records and a quiet one leaves no wide gap. */
static int reserve(sdm_log *l, int64_t end, int64_t growth) {
  sdm_control *c = l->control;
  int64_t step = c->reserve_step ? c->reserve_step * growth : FIRST_STEP;
  if (step > SDM_RESERVE_STEP_MAX) step = SDM_RESERVE_STEP_MAX;
  if (end > INT64_MAX - step) step = INT64_MAX - end;
  sdm_file *loan;
  int rc = write_slot(l, end + step, false);
  /* A commit can free a full disk (retention.groups), and Btrfs needs space even to overwrite. */
  if (rc == SDM_DISK_FULL && strcmp(l->topic, SDM_OFFSETS_TOPIC) == 0 && sdm_reserve_borrow(l->env, rc, &loan)) {
    rc = sdm_reserve_repay(l->env, loan, write_slot(l, end + step, false));
  }
  if (rc < 0) return rc;
  c->reserve_step = step;
  atomic_store(&c->reserved_end, end + step);
  return 0;
}

int sdm_log_reserve_locked(sdm_log *l, int64_t end) {
  int rc = sdm_log_lock_metadata(l);
  if (rc < 0) return rc;
  if (end > atomic_load(&l->control->reserved_end)) rc = reserve(l, end, 2);
  sdm_log_unlock_metadata(l);
  return rc;
}

/* Three quarters of a step leave time for a slow sync. A reservation that was inherited has no step yet. */
bool sdm_log_reservation_is_low(const sdm_log *l) {
  int64_t reserved = atomic_load(&l->control->reserved_end), step = l->control->reserve_step;
  return reserved > 0 && reserved - atomic_load(&l->control->log_end) < (step ? step : FIRST_STEP) / 4 * 3;
}

/* Steps grow faster here, because a busy writer uses a small one up during a single sync. */
int sdm_log_reserve_ahead(sdm_log *l) {
  if (!sdm_log_reservation_is_low(l)) return 0;
  int rc = sdm_log_lock_metadata(l);
  if (rc < 0) return rc;
  if (sdm_log_reservation_is_low(l)) rc = reserve(l, atomic_load(&l->control->log_end), 16);
  sdm_log_unlock_metadata(l);
  return rc;
}

/* Writes the next slot after a change of the control page. Call it under control->metadata. */
static int save_page(sdm_log *l) {
  int64_t end = atomic_load(&l->control->log_end), reserved = atomic_load(&l->control->reserved_end);
  return write_slot(l, reserved > end ? reserved : end, false);
}

/* Raises a number of the control page that must be durable before what it tells of happens. */
static int raise_locked(sdm_log *l, _Atomic int64_t *number, int64_t value) {
  int64_t before = atomic_load(number);
  if (value <= before) return 0;
  atomic_store(number, value);
  int rc = save_page(l);
  if (rc < 0) atomic_store(number, before);
  return rc;
}

static int raise_durably(sdm_log *l, _Atomic int64_t *number, int64_t value) {
  if (value <= atomic_load(number)) return 0;
  int rc = sdm_log_lock_metadata(l);
  if (rc < 0) return rc;
  rc = raise_locked(l, number, value);
  sdm_log_unlock_metadata(l);
  return rc;
}

int sdm_log_raise_floor(sdm_log *l, int64_t floor) {
  int64_t before = atomic_load(&l->control->purge_floor);
  int rc = raise_durably(l, &l->control->purge_floor, floor);
  if (floor > before) sdm_log_announce_bounds(l);
  return rc;
}

/* A failure does not take the count back, because a reader may already have saved it. */
int sdm_log_count_late_purge(sdm_log *l, int64_t end) {
  int rc = sdm_log_lock_metadata(l);
  if (rc < 0) return rc;
  sdm_late_purges_store(l->control, sdm_late_purges_add(sdm_late_purges_load(l->control), end));
  rc = save_page(l);
  sdm_log_unlock_metadata(l);
  return rc;
}

int sdm_log_raise_key_removals(sdm_log *l, int64_t count) {
  return raise_durably(l, &sdm_control_key_removals(l->control)->begun, count);
}

int sdm_log_raise_cleaned(sdm_log *l, int64_t end) { return raise_durably(l, &l->control->cleaned_end, end); }

/* A read-only process may be using the page of an earlier release, so it reads the file. */
int sdm_log_expiry_marks(sdm_log *l, sdm_expiry_marks *out) {
  if (l->writable) {
    *out = marks_of(l->control);
    return 0;
  }
  sdm_state_file state;
  int rc = sdm_log_state_read(l->fs, l->dir, &state);
  if (rc == 0) *out = state.marks;
  return rc;
}

int sdm_log_expect_unmarked(sdm_log *l) {
  int rc = sdm_log_check_writable(l);
  return rc < 0 ? rc : raise_durably(l, &sdm_control_marks(l->control)->receives_unmarked, 1);
}
