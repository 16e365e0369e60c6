/* Predicts when segments leave the local disk, by the rules of tier/eviction.c. */
#include "cleaner/age.h"
#include "inspect/survey.h"
#include "tier/tier.h"

/* While a segment's newest timestamp is in the future, its modification time counts instead. */
static int expiry(const sdm_survey *s, const sdm_log_config *local, size_t i, int64_t from,
                  int64_t *out) {
  sdm_end end = {.modified_ms = s->segments[i]->modified_ms};
  int64_t newest = s->out->segments[i].max_timestamp;
  int rc = newest < 0 ? sdm_log_largest_timestamp(s->log, s->segments[i], &newest) : 0;
  if (i + 1 == s->out->count) sdm_active_times(s->log, s->segments[i], &end);
  int64_t written =
      sdm_plausible_timestamp(s->log, s->segments + i, s->out->count - i, end.modified_ms, from);
  if (sdm_expiry_time(local, written) > from) written = end.modified_ms;
  *out = sdm_max(from, sdm_expiry_time(local, written));
  if (*out >= newest) *out = sdm_max(from, sdm_expiry_time(local, newest));
  return rc;
}

static int by_configs(const sdm_survey *s, size_t i, int64_t newer_bytes, int64_t from,
                      sdm_prediction *p) {
  sdm_log_config local = sdm_local_retention(&s->cfg);
  int64_t by_size = SDM_NEVER, by_time = SDM_NEVER;
  int rc = local.retention_ms >= 0 ? expiry(s, &local, i, from, &by_time) : 0;
  if (sdm_exceeds_retention_bytes(&local, newer_bytes))
    by_size = sdm_max(from, sdm_closed_at(s->out, i));
  p->not_before = p->not_after = sdm_min(by_size, by_time);
  p->rule = local.retention_bytes >= 0 ? "local_retention_size" : "local_unlimited";
  if (by_time < by_size) p->rule = "local_retention_time";
  return rc;
}

static void apply_obstacles(const sdm_survey *s, sdm_segment_forecast *segment) {
  sdm_prediction *p = &segment->eviction;
  if (s->cfg.remote_copy_disable) {
    p->rule = "upload_disabled";
  } else if (s->tier_is_read_only) {
    *p = (sdm_prediction){"tier_read_only", SDM_NEVER, SDM_NEVER};
  } else if (segment->next_offset > s->out->first_open) {
    *p = (sdm_prediction){"open_transaction", SDM_NEVER, SDM_NEVER};
  } else if (s->out->tier_failure < 0) {
    *p = (sdm_prediction){"tier_failed", p->not_before, SDM_NEVER};
  } else if (segment->expires_at <= p->not_before && segment->expires_at != SDM_NEVER) {
    p->rule = NULL;
  }
}

static int predict_evictions(const sdm_survey *s) {
  sdm_forecast *f = s->out;
  int64_t newer_bytes = 0, older_gone = f->now;
  for (size_t i = 0; i < f->count; i++) newer_bytes += f->segments[i].size;
  for (size_t i = 0; i < f->count; i++) {
    sdm_segment_forecast *segment = &f->segments[i];
    bool active = i + 1 == f->count;
    newer_bytes -= segment->size;
    if (sdm_segment_is_remote(s->segments[i]) || (active && segment->size == 0)) continue;
    int rc = by_configs(s, i, newer_bytes, older_gone, &segment->eviction);
    older_gone = sdm_min(segment->eviction.not_before, segment->expires_at);
    /* The active segment is rolled in order to move, which can advance its deletion. */
    if (rc == 0 && active && segment->eviction.not_before < f->roll_at) {
      f->roll_at = segment->eviction.not_before;
      rc = sdm_forecast_retention(s);
    }
    if (rc < 0) return rc;
    apply_obstacles(s, segment);
  }
  return 0;
}

int sdm_forecast_tier(const sdm_survey *s) {
  sdm_forecast *f = s->out;
  sdm_remote_stats stats = {0};
  int rc = sdm_log_get_remote_stats(s->log, &stats);
  if (rc < 0 || (rc == 0 && !s->cfg.remote_enable)) return rc;
  f->tier_failure = stats.failed;
  for (size_t i = 0; i < f->count; i++) {
    bool uploaded =
        stats.segments > 0 && i + 1 < f->count && f->segments[i].base_offset < stats.remote_end;
    f->segments[i].tier = uploaded ? "both" : "local";
    if (sdm_segment_is_remote(s->segments[i])) f->segments[i].tier = "remote";
  }
  return s->cfg.remote_enable ? predict_evictions(s) : 0;
}
