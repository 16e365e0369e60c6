#include "cleaner/erase.h"

#include "base/clock.h"
#include "cleaner/clean.h"
#include "cleaner/maintenance.h"
#include "cleaner/rewrite.h"
#include "format/batch_records.h"
#include "log/reserve.h"
#include "log/retired.h"
#include "log/write/write.h"
#include "segment/seek.h"
#include "segment/segment_digest.h"

static bool within_a_day(int64_t a, int64_t b) {
  enum { DAY_MS = 86400000 };
  return sdm_sub_sat(a, b) <= DAY_MS && sdm_sub_sat(b, a) <= DAY_MS;
}

static int batch_has_erasable(const sdm_batch *b, const uint8_t *bytes, int64_t start) {
  sdm_buf plain = SDM_BUF_INIT;
  sdm_record_iter it;
  sdm_record r;
  int rc = sdm_record_iter_open(&it, b, bytes, &plain);
  while (rc == 0 && sdm_record_next(&it, &r) == 1) rc = sdm_is_erasable(b, &r, start);
  sdm_buf_free(&plain);
  return rc;
}

static int has_erasable(sdm_segment *s, int64_t start) {
  sdm_scanner scan = {0};
  sdm_batch b;
  const uint8_t *bytes;
  int rc = sdm_segment_sweep(s, &scan, s->size);
  while (rc == 0 && (rc = sdm_scan_batch(&scan, &b, &bytes)) == 1) {
    rc = batch_has_erasable(&b, bytes, start);
    if (sdm_batch_last_offset(&b) >= start) break;
  }
  sdm_scanner_free(&scan);
  return rc;
}

static int erase_locked(sdm_log *l, const sdm_log_config *cfg, int64_t now, bool force) {
  sdm_segment *s = NULL;
  int64_t start = sdm_log_start(l), next_base = INT64_MAX;
  if (!force && within_a_day(l->prefix_erased_ms, now)) return 0;
  int rc = sdm_log_find(l, start, &s, &next_base);
  if (s && !sdm_segment_is_remote(s) && next_base != INT64_MAX && s->base_offset < start &&
      (force || !within_a_day(s->modified_ms, now))) {
    rc = has_erasable(s, start);
  }
  sdm_segment_unref(s);
  if (rc != 1) return rc;
  l->prefix_erased_ms = now;
  return sdm_clean_prefix(l, cfg, start, next_base, now);
}

int sdm_erase_deleted_prefix(sdm_log *l, const sdm_log_config *cfg, int64_t now) {
  int rc = sdm_log_start(l) > 0 ? sdm_maintenance_try(l) : 0;
  if (rc <= 0) return rc;
  rc = erase_locked(l, cfg, now, false);
  sdm_maintenance_unlock(l);
  return sdm_log_explain(l, rc);
}

int sdm_erase_now(sdm_log *l, const sdm_log_config *cfg, int64_t now) {
  int rc = sdm_maintenance_lock(l);
  if (rc < 0) return rc;
  rc = erase_locked(l, cfg, now, true);
  if (rc == 0) rc = sdm_retired_unlink(l, now, 0, &(int64_t){0});
  if (rc == 0) rc = l->fs->sync_dir(l->fs, l->dir, NULL);
  sdm_maintenance_unlock(l);
  return sdm_log_explain(l, rc);
}

static int is_worth_rewriting(sdm_log *l, sdm_segment *s, int64_t start, int64_t size) {
  sdm_scanner scan = {0};
  int rc = sdm_seek(s, &scan, start, size, false, &(int64_t){0});
  int64_t deleted = scan.position, retained = size - deleted;
  sdm_scanner_free(&scan);
  sdm_segment_rest(s);
  return rc < 0 ? rc : deleted > retained && retained < sdm_reserve_room(l->env) / 4 * 3;
}

static int close_active(sdm_log *l, const sdm_log_config *cfg, int64_t now, int64_t *next_base) {
  int rc = sdm_log_lock(l);
  if (rc < 0) return rc;
  *next_base = atomic_load(&l->control->log_end);
  rc = sdm_log_roll_locked(l, cfg, *next_base, now);
  sdm_log_unlock(l);
  return rc;
}

int sdm_erase_for_space(sdm_log *l, const sdm_log_config *cfg, int64_t now) {
  sdm_segment *s = NULL;
  sdm_end end;
  int64_t start = sdm_log_start(l), next_base = INT64_MAX;
  int rc = sdm_log_read_end(l, &end, NULL);
  if (rc == 0) rc = sdm_log_find(l, start, &s, &next_base);
  if (s && !sdm_segment_is_remote(s) && s->base_offset < start &&
      s->base_offset <= end.active_base) {
    rc =
        is_worth_rewriting(l, s, start, s->base_offset == end.active_base ? end.position : s->size);
  }
  sdm_segment_unref(s);
  if (rc != 1) return rc;
  rc = next_base == INT64_MAX ? close_active(l, cfg, now, &next_base) : 0;
  return rc == 0 && start < next_base ? sdm_clean_prefix(l, cfg, start, next_base, now) : rc;
}
