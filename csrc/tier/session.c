#include "tier/session.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "catalog/defaults.h"
#include "log/read/reader.h"
#include "log/reserve.h"
#include "os/host.h"
#include "tier/tier.h"

#define CLAIM_ADVICE "if no other store uses the tier, run: sediment tier --claim"

int sdm_tier_session_begin(sdm_tier_session *t, sdm_store *s, bool wait, int64_t now) {
  sdm_fs *fs = s->env.fs;
  *t = (sdm_tier_session){.store = s, .objects = {s->env.remote, &s->env.stopping, NULL}, .now = now};
  int flags = SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_LOCKS;
  int rc = sdm_store_check_writable(s);
  if (rc == 0) rc = sdm_fs_open_in(fs, s->env.root, SDM_TIER_MARKER ".lock", flags, &t->lock);
  if (rc == 0) rc = fs->lock(t->lock, 0, SDM_LOCK_EXCLUSIVE, wait);
  if (rc == 0) rc = sdm_store_refresh(s);
  if (rc == 0) rc = sdm_store_copy_topics(s, &t->topics, &t->topic_count);
  if (rc != 0) return rc;
  sdm_mutex_lock(&s->lock);
  t->defaults = s->topics.defaults;
  sdm_mutex_unlock(&s->lock);
  return sdm_tier_record_read(fs, s->env.root, &t->record);
}

void sdm_tier_session_end(sdm_tier_session *t) {
  if (t->lock) t->lock->fs->close(t->lock);
  sdm_tier_record_free(&t->record);
  sdm_free(t->topics);
}

int sdm_tier_save_record(sdm_tier_session *t) {
  sdm_env *env = &t->store->env;
  int rc = sdm_tier_record_write(env->fs, env->root, &t->record);
  if (rc != SDM_DISK_FULL || !sdm_reserve_give_up(env)) return rc;
  return sdm_tier_record_write(env->fs, env->root, &t->record);
}

static int become(sdm_tier_session *t, sdm_tier_role role) {
  /* A crashed process may have left the ids in a file that is not durable yet. */
  int rc = t->store->env.fs->sync_dir(t->store->env.fs, t->store->env.root, NULL);
  if (rc == 0) rc = sdm_tier_marker_put(&t->objects, &t->record);
  if (rc != 0) return rc;
  t->record.role = role;
  return sdm_tier_save_record(t);
}

/* Returns 0 if the location is this store's tier. A new store takes a free location. */
static int find_tier(sdm_tier_session *t, sdm_tier_record *marker) {
  const char *url = t->defaults.remote_url;
  int rc = sdm_tier_marker_fetch(&t->objects, marker);
  if (rc == 0 && t->record.tier != 0 && marker->tier != t->record.tier) {
    return sdm_fail(SDM_EXISTS,
                    "%s is the remote tier of another store; choose another location, "
                    "or use sediment restore",
                    url);
  }
  if (t->record.role == SDM_ROLE_NEW && (rc == 0 || rc == SDM_NOT_FOUND)) {
    *marker = (sdm_tier_record){.tier = t->record.tier, .owner = t->record.owner};
    return become(t, SDM_ROLE_OWNER);
  }
  if (rc != SDM_NOT_FOUND) return rc;
  return sdm_fail(SDM_UNAVAILABLE,
                  "%s has no " SDM_TIER_MARKER ", so it is not this store's remote "
                  "tier; check the URL, and that it is mounted",
                  url);
}

static int fail_changed(const char *topic) {
  return sdm_fail(SDM_FENCED,
                  "another store has changed topic '%s' in the remote tier; use sediment "
                  "restore, or discard those changes with: sediment tier --claim --force",
                  topic);
}

/* Whether this store has the topic with all its partitions, or is about to delete its objects. */
static bool knows_topic(const sdm_tier_session *t, const sdm_topic_entry *remote) {
  for (size_t i = 0; i < t->topic_count; i++) {
    const sdm_topic_entry *e = &t->topics[i];
    if (sdm_topic_is_tiered(e) && memcmp(&e->id, &remote->id, sizeof e->id) == 0) {
      return e->partitions >= remote->partitions;
    }
  }
  for (size_t i = 0; i < t->record.count; i++) {
    const sdm_tier_topic *known = &t->record.topics[i];
    if (memcmp(&known->id, &remote->id, sizeof known->id) == 0) {
      return known->partitions >= remote->partitions;
    }
  }
  return false;
}

/* Once a topic is in the record, the next round deletes its objects unless the store has it. */
static int adopt_topic(sdm_tier_session *t, const sdm_topic_entry *remote) {
  sdm_tier_topic *known = sdm_tier_record_topic(&t->record, &remote->id, remote->name);
  if (!known) return sdm_no_memory();
  if (known->partitions < remote->partitions) known->partitions = remote->partitions;
  return 0;
}

/* Other stores' topics would keep their objects for ever, and collide with ours in a restore. */
static int survey_topics(sdm_tier_session *t, bool adopt) {
  sdm_names names = {0};
  int rc = sdm_object_list(&t->objects, SDM_TIER_TOPICS, &names);
  for (size_t i = 0; rc == 0 && i < names.count; i++) {
    sdm_topics_file one = {0};
    rc = sdm_tier_description_fetch(&t->objects, names.items[i], &one);
    if (rc == SDM_CORRUPT && adopt) rc = 0;
    for (size_t k = 0; rc == 0 && k < one.count; k++) {
      const sdm_topic_entry *e = one.entries[k];
      rc = adopt ? adopt_topic(t, e) : knows_topic(t, e) ? 0 : fail_changed(e->name);
    }
    sdm_topics_free(&one);
  }
  sdm_names_clear(&names);
  return rc;
}

static int check_not_behind(sdm_tier_session *t, const sdm_topic_entry *e, sdm_log *l) {
  sdm_manifest local = {0}, remote = {0};
  char dir[SDM_KEY_MAX];
  sdm_partition_key(&e->id, e->name, l->partition, dir);
  int rc = sdm_manifest_read(l->fs, l->dir, &local);
  if (rc >= 0) rc = sdm_manifest_fetch(&t->objects, dir, &remote);
  bool known = remote.version == local.version || remote.version == local.parent;
  if (rc == 1 ? !known : rc == 0 && local.count > 0) rc = fail_changed(e->name);
  sdm_manifest_free(&local);
  sdm_manifest_free(&remote);
  return rc < 0 ? rc : 0;
}

static int each_partition(sdm_tier_session *t,
                          int (*check)(sdm_tier_session *, const sdm_topic_entry *, sdm_log *)) {
  int rc = 0;
  for (size_t i = 0; i < t->topic_count; i++) {
    const sdm_topic_entry *e = &t->topics[i];
    for (int32_t p = 0; rc == 0 && sdm_topic_is_tiered(e) && p < e->partitions; p++) {
      sdm_log *l = NULL;
      if ((rc = sdm_store_log(t->store, e, p, t->now, &l)) == 0) rc = check(t, e, l);
      sdm_log_unref(l);
    }
  }
  return rc;
}

static int check_none_behind(sdm_tier_session *t) {
  int rc = survey_topics(t, false);
  return rc == 0 ? each_partition(t, check_not_behind) : rc;
}

static int check_all_local(sdm_tier_session *t, const sdm_topic_entry *e, sdm_log *l) {
  int rc = sdm_log_is_remote_at(l, sdm_log_start(l), &(int64_t){0});
  if (rc != 1) return rc;
  return sdm_fail(SDM_UNAVAILABLE,
                  "%s is empty, but topic '%s' has records there; check that it is mounted. If "
                  "the tier is lost, delete those records first",
                  t->defaults.remote_url, e->name);
}

/* Even a forced claim does not take an empty mount point for a tier that has lost its marker. */
static int check_not_empty(sdm_tier_session *t) {
  sdm_names names = {0};
  int rc = sdm_object_list(&t->objects, SDM_TIER_TOPICS, &names);
  if (rc == 0 && names.count == 0) rc = each_partition(t, check_all_local);
  sdm_names_clear(&names);
  return rc;
}

static int check_marker(sdm_tier_session *t) {
  sdm_tier_record marker;
  int rc = find_tier(t, &marker);
  if (rc == 0 && t->record.role == SDM_ROLE_RESTORED) {
    rc = check_none_behind(t);
    return rc == 0 ? become(t, SDM_ROLE_SUCCESSOR) : rc;
  }
  if (rc != 0 || marker.owner == t->record.owner) return rc;
  return sdm_fail(SDM_FENCED, "another store has taken over %s; " CLAIM_ADVICE,
                  t->defaults.remote_url);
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
  if (t->outage.code == 0) sdm_failure_note(&t->outage, check_marker(t));
  return sdm_failure_tell(&t->outage);
}

int sdm_tier_claim(sdm_store *s, bool force, int64_t now) {
  sdm_tier_session t;
  sdm_tier_record marker = {0};
  if (!sdm_store_has_tier(s)) return sdm_fail(SDM_NOT_FOUND, "the store has no " SDM_REMOTE_URL);
  int rc = sdm_tier_session_begin(&t, s, true, now);
  if (rc == 0) rc = find_tier(&t, &marker);
  /* The marker may be lost, or the store may have been copied before it wrote one. */
  if (force && t.record.tier != 0 && (rc == SDM_UNAVAILABLE || rc == SDM_CORRUPT))
    rc = check_not_empty(&t);
  if (rc == 0 && !force) rc = check_none_behind(&t);
  if (rc == 0) rc = sdm_tier_random_id(&t.record.owner);
  if (t.record.tier == 0) t.record.tier = marker.tier;
  for (size_t i = 0; i < t.record.count; i++) t.record.topics[i].published = 0;
  if (rc == 0) rc = become(&t, SDM_ROLE_OWNER);
  if (rc == 0 && force && (rc = survey_topics(&t, true)) == 0) rc = sdm_tier_save_record(&t);
  sdm_tier_session_end(&t);
  return rc;
}

static bool is_within(const char *path, const char *root) {
  size_t size = strlen(root);
  return strncmp(path, root, size) == 0 && (!path[size] || path[size] == '/');
}

/* The directory may not exist yet, so its parent is resolved. */
static int check_outside_store(const sdm_store *s, const char *url) {
  char parent[SDM_URL_MAX + 1];
  const char *path = url + strlen("file://");
  snprintf(parent, sizeof parent, "%.*s", (int)(strrchr(path, '/') - path), path);
  char *root = sdm_real_path(s->env.root), *real = sdm_real_path(path);
  if (!real) real = sdm_real_path(parent);
  bool inside = root && real ? is_within(real, root) : is_within(path, s->env.root);
  sdm_free(root);
  sdm_free(real);
  if (!inside) return 0;
  return sdm_fail(SDM_MISUSE, "option '" SDM_REMOTE_URL "': it must be outside the store");
}

/* A store that has never used its tier may start another. Otherwise the tier must have moved. */
static int change_url(sdm_tier_session *t) {
  sdm_tier_record *r = &t->record, marker;
  bool unused = r->count == 0 && (r->tier != 0 || !*t->defaults.remote_url);
  bool is_directory = sdm_remote_is_directory(t->objects.remote);
  sdm_remote_url(t->objects.remote, t->defaults.remote_url);
  int rc = is_directory ? check_outside_store(t->store, t->defaults.remote_url) : 0;
  if (rc == 0 && unused) {
    if (r->role == SDM_ROLE_COPY && (rc = sdm_tier_random_id(&r->tier)) == 0) r->owner = r->tier;
    r->role = SDM_ROLE_NEW;
    if (rc == 0) rc = sdm_tier_save_record(t);
  }
  if (rc == 0 && (is_directory || !unused)) rc = find_tier(t, &marker);
  return rc == 0 ? sdm_defaults_save_url(t->store, t->defaults.remote_url) : rc;
}

int sdm_tier_configure(sdm_store *s, const sdm_settings *options) {
  char url[SDM_URL_MAX + 1];
  sdm_tier_session t;
  const char *given = sdm_options_remote_url(options);
  if (!given) return 0;
  sdm_remote *remote = sdm_remote_new(s->env.fs);
  if (!remote) return sdm_no_memory();
  int rc = sdm_remote_set(remote, SDM_REMOTE_URL, given);
  sdm_remote_url(remote, url);
  sdm_mutex_lock(&s->lock);
  bool changes = rc == 0 && strcmp(url, s->topics.defaults.remote_url) != 0;
  if (changes && !s->env.writable) {
    s->own_remote_url = true;
    rc = sdm_remote_set(s->env.remote, SDM_REMOTE_URL, url);
  }
  sdm_mutex_unlock(&s->lock);
  if (changes && s->env.writable) {
    rc = sdm_tier_session_begin(&t, s, true, 0);
    t.objects.remote = remote;
    if (rc == 0) rc = change_url(&t);
    sdm_tier_session_end(&t);
  }
  sdm_remote_unref(remote);
  return rc;
}
