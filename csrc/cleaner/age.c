#include "cleaner/age.h"

#include "base/clock.h"

enum { CLOCK_SKEW_MS = 3600000 };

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
  if (state.clean) out->first_append_ms = state.first_append_ms;
}

int64_t sdm_plausible_timestamp(sdm_log *l, sdm_segment *const *segments, size_t count,
                                int64_t timestamp, int64_t now) {
  return sdm_plausible_under(NULL, l, segments, count, timestamp, now);
}

int64_t sdm_plausible_under(const sdm_log_config *assumed, sdm_log *l, sdm_segment *const *segments,
                            size_t count, int64_t timestamp, int64_t now) {
  sdm_log_config cfg;
  sdm_end end;
  int64_t latest = sdm_add_sat(now, CLOCK_SKEW_MS);
  if (timestamp <= latest || !l->env) return timestamp;
  /* Imported records were accepted under a broker's rules. */
  int64_t foreign_end = l->control ? l->control->foreign_end : saved_state(l).foreign_end;
  if (segments[0]->base_offset < foreign_end) return timestamp;
  sdm_log_get_config(l, &cfg);
  if (assumed) cfg = *assumed;
  /* If the topic accepts records from further ahead, the segment may hold valid ones. */
  int64_t lead = cfg.log_append_time ? 0 : cfg.timestamp_after_max_ms - CLOCK_SKEW_MS;
  if (lead < 0) lead = 0;
  if (timestamp <= sdm_add_sat(latest, lead)) return timestamp;
  for (size_t i = 0; i + 1 < count; i++) {
    if (segments[i]->modified_ms <= latest) return sdm_add_sat(segments[i]->modified_ms, lead);
  }
  sdm_active_times(l, segments[count - 1], &end);
  int64_t written = count > 1 && end.first_append_ms >= 0 ? end.first_append_ms : end.modified_ms;
  return written <= latest ? sdm_add_sat(written, lead) : timestamp;
}

int sdm_segment_age_origin(sdm_log *l, sdm_segment *const *segments, size_t count, int64_t now,
                           int64_t *out) {
  int rc = sdm_log_largest_timestamp(l, segments[0], out);
  if (rc == 0) *out = sdm_plausible_timestamp(l, segments, count, *out, now);
  return rc;
}
