#include <string.h>

#include "log/counters.h"
#include "tier/session.h"
#include "tier/tier.h"
#include "tier/versioning.h"

int sdm_tier_get_status(sdm_store *s, sdm_tier_status *out) {
  static const char *const ROLES[] = {"copy", "owner", "owner", "restored", "restored"};
  sdm_tier_record record = {0};
  int rc = sdm_store_check(s);
  if (rc == 0) rc = sdm_store_refresh(s);
  if (rc == 0) rc = sdm_tier_record_read(s->env.fs, s->env.root, false, &record);
  if (rc != 0) return rc;
  *out = (sdm_tier_status){.role = ROLES[record.role]};
  out->versioned = sdm_tier_is_versioned(s);
  sdm_mutex_lock(&s->lock);
  memcpy(out->url, s->topics.defaults.remote_url, sizeof out->url);
  for (size_t i = 0; i < record.count; i++) {
    const sdm_tier_topic *t = &record.topics[i];
    const sdm_topic_entry *e = sdm_topics_find_this(&s->topics, t->name, &t->id);
    out->pending_deletions += t->deleting || !e || !sdm_topic_is_tiered(e);
  }
  sdm_mutex_unlock(&s->lock);
  sdm_tier_record_free(&record);
  return 0;
}

int sdm_tier_check_no_deletions(sdm_store *s) {
  sdm_tier_status status = {0};
  int rc = sdm_tier_get_status(s, &status);
  if (rc != 0 || status.pending_deletions == 0 || strcmp(status.role, "owner") != 0) return rc;
  return sdm_fail(SDM_BUSY, "%s still has objects to delete; run maintain first", status.url);
}

static void count_segments(sdm_segment **segments, size_t count, int64_t start,
                           int64_t uploaded_end, sdm_remote_stats *out) {
  out->local_start = start;
  out->remote_end = uploaded_end > start ? uploaded_end : start;
  for (size_t i = 0; i + 1 < count; i++) {
    bool uploaded = segments[i]->base_offset < uploaded_end;
    if (segments[i + 1]->base_offset <= start) continue;
    if (sdm_segment_is_remote(segments[i])) out->local_start = segments[i + 1]->base_offset;
    *(uploaded ? &out->segments : &out->pending_segments) += 1;
    *(uploaded ? &out->size : &out->pending_size) += segments[i]->size;
  }
}

int sdm_log_get_remote_stats(sdm_log *l, sdm_remote_stats *out) {
  sdm_log_config cfg;
  sdm_log_counters n;
  sdm_segment **segments;
  sdm_manifest m;
  size_t count;
  sdm_log_get_config(l, &cfg);
  int rc = l->listed_from != 0 ? sdm_log_sync(l) : 0;
  if (rc != 0 || (!cfg.remote_enable && !sdm_log_starts_remote(l))) return rc;
  rc = sdm_log_segment_refs(l, INT64_MAX, &segments, &count);
  if (rc != 0) return rc;
  sdm_log_get_counters(l, &n);
  *out = (sdm_remote_stats){.copied_bytes = n.remote_copied_bytes,
                            .copy_errors = n.remote_copy_errors,
                            .fetch_errors = n.remote_fetch_errors,
                            .delete_errors = n.remote_delete_errors,
                            .failed = n.remote_failed};
  rc = sdm_manifest_read(l->fs, l->dir, &m);
  count_segments(segments, count, sdm_log_start(l), sdm_manifest_end(&m), out);
  sdm_manifest_free(&m);
  sdm_segments_unref(segments, count);
  return rc < 0 ? rc : 1;
}
