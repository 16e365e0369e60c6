#include "cleaner/age.h"
#include "cleaner/maintenance.h"
#include "cleaner/schedule.h"
#include "cleaner/tombstone.h"
#include "log/retired.h"
#include "log/stage.h"
#include "log/write/write.h"
#include "segment/remote_segment.h"
#include "tier/partition.h"

int sdm_tier_count_expired(const sdm_tier_partition *p, size_t *out) {
  sdm_log_config local = sdm_local_retention(&p->config);
  int64_t now = p->session->now;
  sdm_end end;
  sdm_log_last_end(p->log, &end);
  int64_t newer_bytes = end.position + sdm_stage_size(&end);
  size_t count =
      p->count - (newer_bytes == 0 || end.active_base != p->segments[p->count - 1]->base_offset);
  for (size_t i = 0; i + 1 < p->count; i++) newer_bytes += p->segments[i]->size;
  for (*out = 0; *out < count; ++*out) {
    sdm_segment *s = p->segments[*out];
    bool active = *out + 1 == p->count;
    int64_t newest = 0;
    if (!active) newer_bytes -= s->size;
    if (sdm_segment_is_remote(s)) continue;
    if (!active && local.retention_bytes >= 0 && sdm_exceeds_retention_bytes(&local, newer_bytes))
      continue;
    if (local.retention_ms < 0) break;
    int rc = sdm_log_largest_timestamp(p->log, s, &newest);
    sdm_segment_rest(s);
    if (rc != 0) return rc == SDM_NOT_FOUND ? 0 : rc; /* Retention has just deleted it. */
    /* Nothing is lost by moving a segment early, so a future timestamp does not keep it. */
    if (newest > now) newest = active ? end.modified_ms : s->modified_ms;
    newest = sdm_plausible_timestamp(p->log, p->segments + *out, p->count - *out, newest, now);
    if (now < sdm_expiry_time(&local, newest)) break;
  }
  return 0;
}

/* Takes over `remote`. Returns 1 if it has replaced the segment, 0 if that is gone, or an error. */
static int replace(sdm_tier_partition *p, sdm_segment *s, sdm_segment *remote) {
  sdm_log *l = p->log;
  int rc = sdm_log_lock(l);
  if (rc == 0) {
    rc = sdm_log_sync_locked(l);
    if (rc == 0 && atomic_load(&s->listed)) {
      rc = sdm_retire(l, s, p->session->now);
      if (rc == 0) rc = sdm_log_edit_segments(l, s->base_offset, s->base_offset + 1, remote);
      if (rc < 0) atomic_store(&l->control->unfinished, 1);
      if (rc == 0) rc = 1;
    }
    sdm_log_unlock_fairly(l);
  }
  if (rc != 1) sdm_segment_unref(remote);
  return rc;
}

/* Readers continue in the tier, so the files need not wait for file.delete.delay.ms. The sync
** keeps a power failure from bringing back an older segment without the newer ones. */
int sdm_tier_evict(sdm_tier_partition *p, sdm_segment *s, const sdm_uploaded_segment *u) {
  sdm_log *l = p->log;
  sdm_segment *remote = NULL;
  int rc = sdm_maintenance_lock(l);
  if (rc != 0) return rc;
  rc = sdm_remote_segment_new(l->remote, &p->manifest, u, &remote);
  if (rc == 0) rc = replace(p, s, remote);
  if (rc == 1) rc = sdm_segment_unlink(l->fs, l->dir, s->base_offset, ".deleted");
  if (rc == 0) rc = l->fs->sync_dir(l->fs, l->dir, NULL);
  sdm_maintenance_unlock(l);
  return rc;
}

static int skip_remote_segments(sdm_log *l) {
  sdm_segment **segments;
  size_t count, remote = 0;
  int rc = sdm_log_segment_refs(l, INT64_MAX, &segments, &count);
  if (rc != 0) return rc;
  for (size_t i = 0; i + 1 < count; i++) {
    if (sdm_segment_is_remote(segments[i])) remote = i + 1;
  }
  rc = sdm_tombstones_leave_with(l, segments, remote);
  if (rc == 0) rc = sdm_log_set_start(l, segments[remote]->base_offset);
  sdm_segments_unref(segments, count);
  return rc;
}

int sdm_tier_reload_segments(sdm_log *l) {
  int rc = sdm_log_lock(l);
  if (rc != 0) return rc;
  sdm_control_note_edit(l->control, NULL);
  sdm_log_unlock(l);
  return 0;
}

int sdm_tier_detach(sdm_log *l) {
  int rc = sdm_maintenance_lock(l);
  if (rc != 0) return rc;
  rc = skip_remote_segments(l);
  if (rc == 0) rc = sdm_tier_reload_segments(l);
  if (rc == 0) rc = sdm_manifest_remove(l->fs, l->dir);
  sdm_maintenance_unlock(l);
  return rc;
}
