#include "cleaner/age.h"

#include "base/clock.h"

enum { CLOCK_SKEW_MS = 3600000, SUSPECT_GAPS = 8 };

static sdm_state_file saved_state(sdm_log *l) {
  sdm_mutex_lock(&l->lock);
  sdm_state_file state = l->bare_state;
  sdm_mutex_unlock(&l->lock);
  return state;
}

void sdm_active_times(sdm_log *l, const sdm_segment *active, sdm_end *out) {
  sdm_log_last_end(l, out);
  if (l->control) return;
  sdm_state_file state = saved_state(l);
  out->modified_ms = active->modified_ms;
  out->jitter_ms = state.clean ? state.jitter_ms : 0;
  out->first_append_ms = out->position > 0 ? active->modified_ms : -1;
  if (state.clean && out->position > 0) out->first_append_ms = state.first_append_ms;
}

/* The write times of successive segments since the clock last stepped back. */
typedef struct writes {
  bool any;
  int64_t first, last;
  int64_t longest[SUSPECT_GAPS]; /* gaps between them, descending */
} writes;

static void add_write(writes *w, int64_t ms, int64_t latest) {
  if (ms > latest || sdm_sub_sat(w->last, ms) > CLOCK_SKEW_MS) w->any = false;
  if (ms > latest) return;
  if (!w->any) *w = (writes){.any = true, .first = ms, .last = ms};
  int64_t gap = sdm_sub_sat(ms, w->last);
  if (gap > 0) w->last = ms;
  for (int i = 0; i < SUSPECT_GAPS; i++) {
    if (gap <= w->longest[i]) continue;
    int64_t shorter = w->longest[i];
    w->longest[i] = gap;
    gap = shorter;
  }
}

/* How much time the writes prove to have passed. The clock may be the one that is wrong, and a step
** towards the right time looks like a pause, so the longest gaps do not count. */
static int64_t proven_age(sdm_segment *const *segments, size_t count, const sdm_end *end,
                          int64_t latest) {
  writes w = {0};
  for (size_t i = 0; i + 1 < count; i++) add_write(&w, segments[i]->modified_ms, latest);
  if (end->first_append_ms >= 0) add_write(&w, end->modified_ms, latest);
  int64_t age = w.any ? sdm_sub_sat(w.last, w.first) : 0;
  for (int i = 0; i < SUSPECT_GAPS; i++) age = sdm_sub_sat(age, w.longest[i]);
  return age > 0 ? age : 0;
}

int64_t sdm_plausible_timestamp(sdm_log *l, sdm_segment *const *segments, size_t count,
                                int64_t timestamp, int64_t now) {
  return sdm_plausible_under(NULL, l, segments, count, timestamp, now);
}

int64_t sdm_plausible_under(const sdm_log_config *assumed, sdm_log *l, sdm_segment *const *segments,
                            size_t count, int64_t timestamp, int64_t now) {
  sdm_log_config cfg;
  int64_t latest = sdm_add_sat(now, CLOCK_SKEW_MS);
  if (timestamp <= latest || !l->env) return timestamp;
  /* Imported records were accepted under a broker's rules. */
  int64_t foreign_end = l->control ? l->control->foreign_end : saved_state(l).foreign_end;
  if (segments[0]->base_offset < foreign_end) return timestamp;
  sdm_log_get_config(l, &cfg);
  if (assumed) cfg = *assumed;
  sdm_end end;
  sdm_active_times(l, segments[count - 1], &end);
  int64_t written = count > 1 ? segments[0]->modified_ms : end.modified_ms;
  /* If the topic accepts records from further ahead, the segment may hold valid ones. Under
  ** LogAppendTime, those are from before a switch, and are ahead of the segment's last append. */
  bool is_append_time = cfg.log_append_time && timestamp <= sdm_add_sat(written, CLOCK_SKEW_MS);
  int64_t lead = is_append_time ? 0 : cfg.timestamp_after_max_ms - CLOCK_SKEW_MS;
  if (lead < 0) lead = 0;
  if (timestamp <= sdm_add_sat(latest, lead)) return timestamp;
  /* If the clock was never ahead during an append, a producer has chosen the timestamp. */
  if (written <= latest) return sdm_add_sat(written, lead);
  int64_t age = proven_age(segments, count, &end, latest);
  return age > 0 ? sdm_add_sat(sdm_sub_sat(now, age), lead) : timestamp;
}

int sdm_segment_age_origin(sdm_log *l, sdm_segment *const *segments, size_t count, int64_t now,
                           int64_t *out) {
  int rc = sdm_log_largest_timestamp(l, segments[0], out);
  if (rc == 0) *out = sdm_plausible_timestamp(l, segments, count, *out, now);
  return rc;
}
