#include "cleaner/script/key_pass.h"

#include "base/clock.h"
#include "cleaner/schedule.h"
#include "log/cleanup_policy.h"
#include "log/write/write.h"

bool sdm_key_pass_rolls(sdm_log *l, const sdm_log_config *cfg, int64_t now) {
  if (sdm_is_compacted(cfg)) return false;
  if (cfg->min_compaction_lag_ms == 0) return true;
  /* The end of a log has no timestamps while no writer has the store open, as in a dry run. */
  sdm_end e;
  sdm_segment *active = nullptr;
  int64_t newest = 0;
  int rc = sdm_log_read_end(l, &e, nullptr);
  if (rc == 0) rc = sdm_log_find(l, e.active_base, &active, &(int64_t){0});
  if (rc == 0) rc = sdm_log_largest_timestamp(l, active, &newest);
  sdm_segment_unref(active);
  return rc == 0 && now >= sdm_compactable_time(cfg, newest);
}

static int close_segment_at_bound(sdm_pass *p) {
  int rc = sdm_log_lock(p->log);
  if (rc < 0) return rc;
  const sdm_end *e = sdm_control_end(p->log->control);
  if (e->active_base == p->bound) {
    rc = sdm_log_roll_locked(p->log, p->cfg, sdm_end_offset(e), p->now);
  }
  sdm_log_unlock(p->log);
  return rc;
}

int sdm_pass_take_in_active(sdm_pass *p) {
  sdm_segment *closed = nullptr;
  int rc = close_segment_at_bound(p);
  if (rc == 0) rc = sdm_log_find(p->log, p->bound, &closed, &p->bound);
  sdm_segment_unref(closed);
  if (rc < 0) return rc;
  sdm_segments_unref(p->segments, p->count);
  p->segments = nullptr;
  p->scanned = nullptr;
  p->count = 0;
  return sdm_log_segment_refs(p->log, p->bound, &p->segments, &p->count);
}

typedef struct time_span {
  int64_t oldest, newest;
} time_span;

static int widen(time_span *span, sdm_log *l, sdm_segment *s) {
  if (s->size == 0) return 0;
  int64_t first = -1, newest = -1;
  int rc = sdm_log_first_timestamp(l, s, &first);
  if (rc == 0) rc = sdm_log_largest_timestamp(l, s, &newest);
  sdm_segment_rest(s);
  span->oldest = sdm_min(span->oldest, first < 0 ? newest : first);
  span->newest = sdm_max(span->newest, newest);
  return rc;
}

size_t sdm_key_pass_mergeable(const sdm_pass *p, size_t first, size_t count) {
  time_span span = {INT64_MAX, -1};
  for (size_t n = 0; n < count; n++) {
    int rc = widen(&span, p->log, p->segments[first + n]);
    bool fits = rc == 0 && sdm_sub_sat(span.newest, span.oldest) <= p->cfg->segment_ms;
    if (!fits) return n > 0 ? n : 1;
  }
  return count;
}

int sdm_key_pass_date_emptied(const sdm_pass *p, size_t first, size_t count, int64_t *modified_ms) {
  int64_t newest = -1;
  for (size_t i = first; i < first + count; i++) {
    int64_t largest = -1;
    int rc = sdm_log_largest_timestamp(p->log, p->segments[i], &largest);
    sdm_segment_rest(p->segments[i]);
    if (rc < 0) return rc;
    newest = sdm_max(newest, largest);
  }
  if (newest >= 0) *modified_ms = sdm_min(*modified_ms, newest);
  return 0;
}
