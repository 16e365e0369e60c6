#include "inspect/forecast_range.h"

#include "inspect/survey.h"

bool sdm_forecast_is_dirty(const sdm_forecast *f, size_t i) {
  return i + 1 == f->count ? f->segments[i].size > 0 : f->segments[i].next_offset > f->first_dirty;
}

bool sdm_forecast_is_unread(const sdm_forecast *f, size_t i) {
  return f->segments[i].next_offset > f->values_held_from;
}

sdm_prediction sdm_forecast_eligible(const sdm_forecast *f, size_t i) {
  const sdm_segment_forecast *s = &f->segments[i];
  int64_t closed = sdm_closed_at(f, i);
  if (s->next_offset > f->first_open)
    return (sdm_prediction){"open_transaction", SDM_NEVER, SDM_NEVER};
  if (s->compactable_at > closed)
    return (sdm_prediction){"compaction_lag", s->compactable_at, SDM_NEVER};
  return (sdm_prediction){closed > f->now ? "active_segment" : "dirty_ratio", closed, SDM_NEVER};
}

sdm_cleanable sdm_forecast_range(const sdm_forecast *f, int64_t at, int64_t gone) {
  sdm_cleanable c = {0};
  bool blocked = false;
  for (size_t i = 0; i < f->count && sdm_closed_at(f, i) <= at; i++) {
    const sdm_segment_forecast *s = &f->segments[i];
    if (s->expires_at < gone) continue;
    if (s->base_offset < f->first_dirty) c.clean_bytes += s->size;
    if (!sdm_forecast_is_dirty(f, i)) continue;
    c.overdue = c.overdue || s->overdue_at <= at;
    blocked =
        blocked || sdm_forecast_eligible(f, i).not_before > at || sdm_forecast_is_unread(f, i);
    if (blocked) continue;
    c.dirty_bytes += s->size;
    c.bound = s->next_offset;
  }
  return c;
}
