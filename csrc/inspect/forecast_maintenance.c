/* What one maintenance at the forecast's time does besides retention: it deletes expired keys,
** rolls the active segment if that is due, and cleans. A compacted topic is cleaned before its
** retention, and an event topic after it. */
#include "cleaner/tombstone.h"
#include "cleaner/ttl/deadlines.h"
#include "inspect/forecast_keys.h"
#include "inspect/forecast_range.h"

/* The deadlines in the remote tier are not fetched. */
static int count_expired(const sdm_survey *s, sdm_preview *out) {
  sdm_deadlines deadlines = {};
  int rc;
  while ((rc = sdm_deadlines_read(&deadlines, s->log)) == 1) continue;
  out->expired_keys = sdm_deadlines_count_expired(&deadlines, s->out->now);
  out->has_unread_deadlines = rc == SDM_WOULD_BLOCK;
  sdm_deadlines_free(&deadlines);
  return rc == SDM_WOULD_BLOCK ? 0 : rc;
}

static int64_t clean_segments_end(const sdm_forecast *f) {
  size_t i = 0;
  while (i + 1 < f->count && f->segments[i].next_offset <= f->first_dirty) i++;
  return f->segments[i].base_offset;
}

/* Without a script, the judge keeps one record of each key, as the offset map does. If no
** compaction is due, the clean segments may still lose their old tombstones. */
static int preview_plain(const sdm_survey *s, sdm_trial *t) {
  const sdm_forecast *f = s->out;
  sdm_cleanable range = sdm_forecast_range(f, f->now, INT64_MIN);
  t->is_forced = true;
  t->until = range.bound;
  if (sdm_cleaning_due(&range, &s->cfg)) return sdm_forecast_trial(s, nullptr, t);
  t->until = clean_segments_end(f);
  int rc = sdm_tombstones_due(s->log, &s->cfg, t->until, f->now);
  return rc == 1 ? sdm_forecast_trial(s, nullptr, t) : rc;
}

static int preview_cleaning(const sdm_survey *s, sdm_preview *out) {
  int64_t retained_from = sdm_forecast_retained_from(s->out);
  for (size_t i = 0; i < out->count; i++) {
    out->marks[i].offset = sdm_max(out->marks[i].offset, retained_from);
  }
  sdm_trial t = {.until = INT64_MAX, .marks = out->marks, .mark_count = out->count};
  if (!sdm_is_compacted(&s->cfg)) t.assumed_start = retained_from;
  int rc = s->policy ? sdm_forecast_judgement(s, &t) : preview_plain(s, &t);
  out->rewrites = t.run.has_rewritten;
  out->freed_bytes = t.freed_bytes;
  return rc;
}

int sdm_forecast_maintenance(const sdm_survey *s) {
  sdm_preview *out = s->request->preview;
  *out = (sdm_preview){.marks = out->marks, .count = out->count};
  for (size_t i = 0; i < out->count; i++) out->marks[i].removed = 0;
  int rc = s->cfg.key_expiry ? count_expired(s, out) : 0;
  bool is_cleaned = sdm_forecast_is_cleaned(s) && !s->out->cleaner_failure.code;
  if (rc == 0 && is_cleaned) rc = preview_cleaning(s, out);
  if (rc != SDM_POLICY && rc != SDM_CORRUPT) return rc;
  sdm_failure_note(&s->out->cleaner_failure, rc);
  return 0;
}
