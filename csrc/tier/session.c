#include "tier/session.h"

#include <string.h>

#include "base/mem.h"
#include "catalog/defaults.h"
#include "log/reserve.h"

#define CLAIM_ADVICE "if no other store uses the tier, run: sediment tier --claim"

int sdm_tier_session_begin(sdm_tier_session *t, sdm_store *s, bool wait, int64_t now) {
  sdm_fs *fs = s->env.fs;
  *t = (sdm_tier_session){
      .store = s, .objects = {s->env.remote, &s->env.stopping, NULL}, .now = now};
  int flags = SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_LOCKS;
  int rc = sdm_store_check_writable(s);
  if (rc == 0) rc = sdm_fs_open_in(fs, s->env.root, SDM_TIER_MARKER ".lock", flags, &t->lock);
  if (rc == 0) rc = fs->lock(t->lock, 0, SDM_LOCK_EXCLUSIVE, wait);
  if (rc == 0) rc = sdm_store_refresh(s);
  if (rc == 0) rc = sdm_store_copy_topics(s, &t->topics, &t->topic_count);
  if (rc != 0) return rc;
  t->defaults = sdm_defaults_saved(s);
  return sdm_tier_record_read(fs, s->env.root, true, &t->record);
}

void sdm_tier_session_end(sdm_tier_session *t) {
  if (t->lock) t->lock->fs->close(t->lock);
  sdm_tier_record_free(&t->record);
  sdm_tier_history_free(&t->history);
  sdm_free(t->topics);
}

int sdm_tier_save_record(sdm_tier_session *t) {
  sdm_env *env = &t->store->env;
  int rc = sdm_tier_record_write(env->fs, env->root, &t->record);
  sdm_file *loan = NULL;
  if (!sdm_reserve_borrow(env, rc, &loan)) return rc;
  return sdm_reserve_repay(env, loan, sdm_tier_record_write(env->fs, env->root, &t->record));
}

const sdm_topic_entry *sdm_tier_find_topic(const sdm_tier_session *t, const sdm_uuid *id) {
  for (size_t i = 0; i < t->topic_count; i++) {
    const sdm_topic_entry *e = &t->topics[i];
    if (e->state == SDM_TOPIC_LIVE && memcmp(&e->id, id, sizeof *id) == 0) return e;
  }
  return NULL;
}

bool sdm_tier_knows_topic(const sdm_tier_session *t, const sdm_topic_entry *remote) {
  const sdm_topic_entry *e = sdm_tier_find_topic(t, &remote->id);
  if (e && sdm_topic_is_tiered(e)) return e->partitions >= remote->partitions;
  const sdm_tier_topic *known = sdm_tier_record_find(&t->record, &remote->id);
  return known && known->partitions >= remote->partitions;
}

bool sdm_tier_keeps_topic(const sdm_tier_session *t, const sdm_topic_entry *e) {
  const sdm_tier_topic *known = sdm_tier_record_find(&t->record, &e->id);
  return sdm_topic_is_tiered(e) && !(known && known->deleting);
}

int sdm_tier_each_partition(sdm_tier_session *t,
                            int (*visit)(sdm_tier_session *, const sdm_topic_entry *, sdm_log *)) {
  int rc = 0;
  for (size_t i = 0; i < t->topic_count; i++) {
    const sdm_topic_entry *e = &t->topics[i];
    for (int32_t p = 0; rc == 0 && p < e->partitions && sdm_tier_keeps_topic(t, e); p++) {
      sdm_log *l = NULL;
      if ((rc = sdm_store_log(t->store, e, p, t->now, &l)) == 0) rc = visit(t, e, l);
      sdm_log_unref(l);
    }
  }
  return rc;
}

/* The first writer of a tier has no epoch and has replaced nobody. */
static int create_tier(sdm_tier_session *t) {
  t->record.epoch = 0;
  t->record.replaced.count = 0;
  t->record.taking_over = false;
  /* A crashed process may have left the ids in a file that is not durable yet. */
  int rc = sdm_tier_save_record(t);
  return rc == 0 ? sdm_tier_marker_put(&t->objects, &t->record) : rc;
}

int sdm_tier_find(sdm_tier_session *t, sdm_tier_record *marker) {
  const char *url = t->defaults.remote_url;
  int rc = sdm_tier_marker_fetch(&t->objects, marker);
  if (rc == 0 && t->record.tier != 0 && marker->tier != t->record.tier) {
    return sdm_fail(SDM_EXISTS,
                    "%s is the remote tier of another store; choose another location, "
                    "or use sediment restore",
                    url);
  }
  if (t->record.role == SDM_ROLE_NEW && rc == SDM_NOT_FOUND) {
    *marker = (sdm_tier_record){.tier = t->record.tier, .owner = t->record.owner};
    rc = create_tier(t);
    if (rc != 0) return rc;
  }
  if (t->record.role == SDM_ROLE_NEW && rc == 0) {
    t->record.role = SDM_ROLE_OWNER;
    return sdm_tier_save_record(t);
  }
  if (rc != SDM_NOT_FOUND) return rc;
  return sdm_fail(SDM_UNAVAILABLE,
                  "%s has no " SDM_TIER_MARKER ", so it is not this store's remote "
                  "tier; check the URL, and that it is mounted",
                  url);
}

/* Release 0.2.0 claims a tier by replacing the marker. */
static int check_not_fenced(sdm_tier_session *t) {
  const sdm_tier_record *r = &t->record;
  sdm_tier_record marker;
  sdm_writers writers = {0};
  int rc = sdm_tier_find(t, &marker);
  if (rc == 0) rc = sdm_writers_fetch(&t->objects, &writers);
  if (rc == 0 && (sdm_writers_exclude(&writers, r->epoch, r->owner) ||
                  (r->epoch == 0 && marker.owner != r->owner))) {
    rc = sdm_fail(SDM_FENCED, "another store has taken over %s; " CLAIM_ADVICE,
                  t->defaults.remote_url);
  }
  sdm_writers_free(&writers);
  return rc;
}

int sdm_tier_authorize(sdm_tier_session *t, sdm_tier_access access) {
  sdm_tier_role role = t->record.role;
  if (role == SDM_ROLE_COPY) {
    return sdm_fail(SDM_FENCED,
                    "this store is a copy, so it only reads its remote tier; " CLAIM_ADVICE);
  }
  if ((role == SDM_ROLE_RESTORED && access != SDM_TIER_UPLOAD) ||
      (role == SDM_ROLE_SUCCESSOR && access == SDM_TIER_DELETE)) {
    return sdm_fail(SDM_FENCED,
                    "a restored store deletes nothing from its remote tier; " CLAIM_ADVICE);
  }
  if (t->outage.code == 0) sdm_failure_note(&t->outage, check_not_fenced(t));
  return sdm_failure_tell(&t->outage);
}

int sdm_tier_explain_by_claim(sdm_tier_session *t, int rc) {
  sdm_failure failure = {0};
  if (rc != SDM_CORRUPT && rc != SDM_IO && rc != SDM_NOT_FOUND) return rc;
  sdm_failure_note(&failure, rc);
  bool writes = t->record.role == SDM_ROLE_OWNER || t->record.role == SDM_ROLE_SUCCESSOR;
  if (writes && sdm_tier_authorize(t, SDM_TIER_UPDATE) == SDM_FENCED) return SDM_FENCED;
  return sdm_failure_tell(&failure);
}
