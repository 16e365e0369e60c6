#include "tier/partition.h"

#include <string.h>

#include "cleaner/maintenance.h"
#include "log/reserve.h"
#include "log/segment_list.h"
#include "log/transactions.h"
#include "tier/sweep.h"

/* Small segments share a manifest update, which costs time in proportion to the whole list. */
enum { BATCH_BYTES = 32 << 20, BATCH_SEGMENTS_MIN = 8, BATCH_SEGMENTS_MAX = 256 };

static int list_segments(sdm_tier_partition *p) {
  sdm_segments_unref(p->segments, p->count);
  p->segments = NULL;
  p->count = 0;
  return sdm_log_segment_refs(p->log, INT64_MAX, &p->segments, &p->count);
}

/* The first closed segment that is neither uploaded nor deleted; otherwise the active one. */
static size_t first_pending(const sdm_tier_partition *p) {
  size_t i = p->count - 1;
  while (i > 0 && !p->config.remote_copy_disable && !sdm_segment_is_remote(p->segments[i - 1]) &&
         p->segments[i - 1]->base_offset >= sdm_manifest_end(&p->manifest) &&
         p->segments[i]->base_offset > sdm_log_start(p->log)) {
    i--;
  }
  return i;
}

/* A delayed request or a power failure can bring back any earlier manifest of this store. Such a
** manifest has no segment and no deletion that the local one lacks. */
static bool is_superseded(const sdm_manifest *remote, const sdm_manifest *local) {
  for (size_t i = 0; i < remote->count; i++) {
    const sdm_uploaded_segment *u = &remote->segments[i];
    const sdm_uploaded_segment *ours = sdm_manifest_find(local, u->base_offset);
    if (ours ? ours->objects[SDM_FILE_LOG].crc != u->objects[SDM_FILE_LOG].crc
             : u->next_offset > local->log_start) {
      return false;
    }
  }
  return remote->log_start <= local->log_start;
}

/* A clone or an older state of this store has the same owner id, but not the same history. */
static int check_remote_manifest(sdm_tier_partition *p) {
  const sdm_manifest *local = &p->manifest;
  sdm_manifest remote;
  int rc = sdm_manifest_fetch(&p->session->objects, p->dir, &remote);
  if (rc == SDM_CORRUPT && local->version != 0) rc = 0;
  bool known = remote.version == local->version || remote.version == local->parent ||
               is_superseded(&remote, local);
  if (rc == 1 && !known && remote.owner == p->session->record.owner && remote.count > 0) {
    rc = sdm_fail(SDM_FENCED,
                  "the remote tier has a newer manifest than %s: the store was cloned or "
                  "rolled back; use sediment restore",
                  p->log->dir);
  }
  p->remote_version = remote.version;
  sdm_manifest_free(&remote);
  return rc < 0 ? rc : 0;
}

static int describe_transactions(sdm_log *l, sdm_manifest *m) {
  sdm_transactions *t = NULL;
  int rc = sdm_transactions_get(l, &t);
  m->aborted_count = 0;
  for (size_t i = 0; rc == 0 && t && i < t->count; i++) {
    const sdm_txnindex_entry *e = &t->aborted[i];
    bool repeated = i > 0 && e[-1].last == e->last; /* It is in both tiers. */
    if (!repeated && e->last >= m->log_start) rc = sdm_manifest_add_aborted(m, e);
  }
  sdm_transactions_unref(t);
  return rc;
}

static int describe_log(sdm_tier_partition *p) {
  sdm_manifest *m = &p->manifest;
  const sdm_control *c = p->log->control;
  size_t deleted = 0;
  memcpy(m->url, p->session->defaults.remote_url, sizeof m->url);
  memcpy(m->topic, p->topic->name, sizeof m->topic);
  m->topic_id = p->topic->id;
  m->partition = p->log->partition;
  m->owner = p->session->record.owner;
  m->parent = p->remote_version;
  m->log_start = c->log_start;
  m->reserved_end = c->reserved_end > c->log_end ? c->reserved_end : c->log_end;
  m->purge_floor = c->purge_floor;
  m->cleaned_end = c->cleaned_end;
  m->foreign_end = c->foreign_end;
  m->leader_epoch = c->leader_epoch;
  /* The log can start in a gap, which belongs to the segment before it. */
  ptrdiff_t first = sdm_segments_floor(p->segments, p->count, m->log_start);
  int64_t kept = first < 0 ? m->log_start : p->segments[first]->base_offset;
  while (deleted < m->count && m->segments[deleted].next_offset <= kept) deleted++;
  m->count -= deleted;
  if (deleted > 0) memmove(m->segments, m->segments + deleted, m->count * sizeof *m->segments);
  int rc = sdm_log_check_page(p->log);
  if (rc == 0) rc = describe_transactions(p->log, m);
  return rc == 0 ? sdm_tier_random_id(&m->version) : rc;
}

/* The first sync makes the segment after the last uploaded one durable before the manifest. */
static int save_manifest(sdm_tier_partition *p) {
  sdm_log *l = p->log;
  int rc = sdm_maintenance_lock(l);
  if (rc != 0) return rc;
  rc = l->fs->sync_dir(l->fs, l->dir, NULL);
  if (rc == 0) rc = describe_log(p);
  if (rc == 0) rc = sdm_manifest_write(l->fs, l->dir, &p->manifest);
  sdm_file *loan = NULL;
  if (sdm_reserve_borrow(l->env, rc, &loan)) {
    rc = sdm_reserve_repay(l->env, loan, sdm_manifest_write(l->fs, l->dir, &p->manifest));
  }
  sdm_maintenance_unlock(l);
  return rc;
}

int sdm_tier_publish_manifest(sdm_tier_partition *p) {
  sdm_buf text = SDM_BUF_INIT;
  int rc = sdm_tier_authorize(p->session, SDM_TIER_UPDATE);
  if (rc == 0) rc = check_remote_manifest(p);
  if (rc == 0) rc = save_manifest(p);
  if (rc == 0) rc = sdm_manifest_encode(&p->manifest, &text);
  if (rc == 0) rc = sdm_object_put(&p->session->objects, p->dir, SDM_MANIFEST_NAME, &text);
  sdm_buf_free(&text);
  return rc;
}

/* As in Kafka, only decided transactions are uploaded. */
static int stable_end(sdm_log *l, int64_t *out) {
  sdm_transactions *t = NULL;
  int rc = sdm_transactions_get(l, &t);
  *out = t ? t->first_open : INT64_MAX;
  for (size_t i = 0; t && i < t->uncertain_count; i++) {
    if (t->uncertain[i].first < *out) *out = t->uncertain[i].first;
  }
  sdm_transactions_unref(t);
  return rc;
}

/* Returns the number of segments that it has added to the manifest, or an error. Batches start
** small, so that a process that is always killed early still makes progress. */
static int upload_batch(sdm_tier_partition *p, int64_t end) {
  int64_t bytes = 0, stable;
  int count = 0, rc = stable_end(p->log, &stable);
  if (p->batch_size < BATCH_SEGMENTS_MAX) {
    p->batch_size = p->batch_size ? 2 * p->batch_size : BATCH_SEGMENTS_MIN;
  }
  for (size_t i = first_pending(p); rc == 0 && i + 1 < p->count; i++, count++) {
    sdm_uploaded_segment u;
    if (p->segments[i]->base_offset >= end || bytes >= BATCH_BYTES || count == p->batch_size) break;
    if (p->segments[i + 1]->base_offset > stable) {
      if (count > 0) break;
      return sdm_fail(SDM_BUSY, "%s cannot be uploaded past the open transaction at offset %lld",
                      p->log->dir, (long long)stable);
    }
    if ((rc = sdm_tier_upload(p, i, &u)) != 1) break;
    bytes += p->segments[i]->size;
    rc = sdm_manifest_add(&p->manifest, &u);
  }
  return rc < 0 ? rc : count;
}

/* An object can be lost between its upload and the eviction. Returns 1 if it is intact, or 0 if it
** was uploaded again, which leaves the eviction to the next round. */
static int verify_or_repair(sdm_tier_partition *p, size_t i, sdm_uploaded_segment *u) {
  int rc = u->base_offset >= p->verified_from ? 0 : sdm_tier_verify(p, u);
  if (rc != SDM_CORRUPT && rc != SDM_NOT_FOUND) return rc == 0 ? 1 : rc;
  p->log->control->counters.remote_copy_errors++;
  if ((rc = sdm_tier_upload_again(p, i, u)) != 1) return rc;
  return sdm_tier_publish_manifest(p);
}

/* A claim may have come before the manifest, and would then discard these objects. */
static int evict_expired(sdm_tier_partition *p) {
  size_t expired = 0;
  bool is_authorized = false;
  int rc = list_segments(p);
  if (rc == 0) rc = sdm_tier_count_expired(p, &expired);
  for (size_t i = 0; rc == 0 && i < expired && i + 1 < p->count; i++) {
    sdm_segment *s = p->segments[i];
    if (sdm_segment_is_remote(s)) continue;
    sdm_uploaded_segment *u = sdm_manifest_find(&p->manifest, s->base_offset);
    if (!u || !atomic_load(&s->listed) || (rc = verify_or_repair(p, i, u)) != 1) break;
    rc = is_authorized ? 0 : sdm_tier_authorize(p->session, SDM_TIER_UPDATE);
    is_authorized = true;
    if (rc == 0) rc = sdm_tier_evict(p, s, u);
  }
  return rc == 0 ? list_segments(p) : rc;
}

/* Segments that were uploaded before a failure are recorded, or a full or unreliable tier would
** never get past the first batch. Returns 1 if there may be more, 0, or an error. */
static int upload_and_publish(sdm_tier_partition *p, int64_t end) {
  sdm_failure first = {0};
  size_t count = p->manifest.count;
  int rc = upload_batch(p, end);
  if (p->manifest.count == count || rc == SDM_CLOSED || rc == SDM_TIMEOUT) return rc;
  if (rc >= 0) return (rc = sdm_tier_publish_manifest(p)) == 0 ? 1 : rc;
  sdm_failure_note(&first, rc);
  if (sdm_tier_publish_manifest(p) == 0) evict_expired(p);
  return sdm_failure_tell(&first);
}

static bool has_moved(const sdm_tier_partition *p) {
  return strcmp(p->manifest.url, p->session->defaults.remote_url) != 0;
}

static int sweep(sdm_tier_partition *p, bool keeps_logs) {
  sdm_tier_topic topic = {.id = p->topic->id};
  sdm_sweep sweep = {&p->manifest, INT64_MAX, keeps_logs};
  size_t pending = first_pending(p);
  if (pending + 1 < p->count) sweep.keep_from = p->segments[pending]->base_offset;
  memcpy(topic.name, p->topic->name, sizeof topic.name);
  return sdm_tier_sweep_partition(p->session, &topic, p->log->partition, &sweep);
}

static int publish_changes(sdm_tier_partition *p, bool is_current) {
  int rc = sdm_tier_publish_topic(p->session, p->topic);
  return rc == 0 && !is_current ? sdm_tier_publish_manifest(p) : rc;
}

/* A full tier has no room for the manifest that normally precedes a deletion. The index files go
** first, because a restore can do without them if this is interrupted. */
static int publish_with_room(sdm_tier_partition *p, bool is_current) {
  int rc = publish_changes(p, is_current);
  for (int pass = 0; pass < 2 && rc == SDM_DISK_FULL && p->manifest.version != 0; pass++) {
    if ((rc = save_manifest(p)) != 0) break;
    if ((rc = sweep(p, pass == 0)) == 0) rc = publish_changes(p, false);
  }
  return rc;
}

/* It stops at the segments that were closed when it began, so that other partitions get a turn. */
static int synchronize(sdm_tier_partition *p) {
  sdm_manifest *m = &p->manifest;
  int64_t end = p->segments[p->count - 1]->base_offset;
  p->verified_from = sdm_manifest_end(m);
  int rc = check_remote_manifest(p);
  bool current = m->version != 0 && p->remote_version == m->version &&
                 m->log_start == sdm_log_start(p->log) && m->owner == p->session->record.owner;
  bool confirmed = p->log->control->counters.remote_synced == (uint64_t)m->version;
  p->log->control->counters.remote_synced = 0;
  size_t count = m->count;
  if (rc == 0) rc = publish_with_room(p, current && confirmed && !has_moved(p));
  /* A full tier needs this before the uploads. The second attempt reports a failure. */
  if (rc == 0 && m->count < count) sweep(p, false);
  while (rc == 0 && (rc = evict_expired(p)) == 0 && (rc = upload_and_publish(p, end)) == 1) rc = 0;
  if (rc != 0) return rc;
  p->deleting = true;
  rc = sweep(p, false);
  if (rc == 0) p->log->control->counters.remote_synced = (uint64_t)m->version;
  return rc;
}

static int sync_if_needed(sdm_tier_partition *p) {
  sdm_tier_session *t = p->session;
  const sdm_manifest *m = &p->manifest;
  size_t expired = 0;
  int rc = sdm_tier_count_expired(p, &expired);
  if (rc == 0 && expired == p->count) { /* As in Kafka, an idle active segment is rolled to move. */
    rc = sdm_log_roll(p->log, t->now, &(int64_t){0});
    if (rc == 0 || rc == SDM_DISK_FULL) rc = list_segments(p);
  }
  if (rc != 0) return rc;
  bool uploads = first_pending(p) + 1 < p->count,
       moved = m->version != 0 && m->log_start != sdm_log_start(p->log);
  bool passive = t->record.role == SDM_ROLE_COPY || t->record.role == SDM_ROLE_RESTORED;
  bool evicts =
      expired > 0 && (expired > p->count || !sdm_segment_is_remote(p->segments[expired - 1]));
  if (!uploads && !moved && passive) return 0;
  if (!uploads && !moved && !evicts && !t->thorough && m->version != 0 && !has_moved(p) &&
      p->log->control->counters.remote_synced == (uint64_t)m->version) {
    rc = p->log->partition == 0 ? sdm_tier_topic_is_published(t, p->topic) : 1;
    if (rc != 0) return rc < 0 ? rc : 0;
  }
  if (uploads && t->record.role == SDM_ROLE_RESTORED && t->outage.code == 0) return 1;
  p->deleting = moved && !uploads;
  rc = sdm_tier_authorize(t, uploads ? SDM_TIER_UPLOAD : SDM_TIER_UPDATE);
  return rc == 0 ? synchronize(p) : rc;
}

int sdm_tier_partition_open(sdm_tier_partition *p, sdm_tier_session *t,
                            const sdm_topic_entry *topic, sdm_log *l) {
  *p = (sdm_tier_partition){.session = t, .topic = topic, .log = l};
  sdm_partition_key(sdm_tier_writer(&t->record), &topic->id, topic->name, l->partition, p->dir);
  int rc = sdm_config_effective(&topic->config, &t->defaults.configs, &p->config);
  if (rc == 0) rc = sdm_manifest_read(l->fs, l->dir, &p->manifest);
  return rc >= 0 ? sdm_log_explain(l, list_segments(p)) : rc;
}

void sdm_tier_partition_close(sdm_tier_partition *p) {
  sdm_segments_unref(p->segments, p->count);
  sdm_manifest_free(&p->manifest);
}

int sdm_tier_sync_partition(sdm_tier_session *t, const sdm_topic_entry *topic, sdm_log *l) {
  sdm_tier_partition p;
  sdm_shared_counters *counters = &l->control->counters;
  int rc = sdm_tier_partition_open(&p, t, topic, l);
  if (rc == 0) rc = sdm_log_explain(l, sdm_tier_explain_by_claim(t, sync_if_needed(&p)));
  sdm_tier_partition_close(&p);
  if (rc == SDM_CLOSED || rc == 1) return rc;
  if (rc < 0) ++*(p.deleting ? &counters->remote_delete_errors : &counters->remote_copy_errors);
  counters->remote_failed = (uint64_t)-rc;
  return rc;
}
