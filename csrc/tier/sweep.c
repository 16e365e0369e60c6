/* Every deletion is announced, then the store checks that it is still the owner, and only then
** deletes. A claim goes the other way round, so it either stops the deletion or sees it coming
** (takeover.c). The announcement is a manifest without the segment. A full tier cannot take one,
** so there the missing index files announce the deletion of a segment's records. */
#include "tier/sweep.h"

#include <string.h>

#include "base/mem.h"
#include "segment/segment.h"
#include "tier/history.h"

/* Index 0 is the store itself. */
static size_t writer_count(const sdm_tier_session *t) { return t->record.replaced.count + 1; }

static int64_t writer_at(const sdm_tier_session *t, size_t i) {
  return i == 0 ? sdm_tier_writer(&t->record) : t->record.replaced.items[i - 1];
}

static int add_key(sdm_names *keys, const char *dir, const char *name) {
  char *key = sdm_format("%s/%s", dir, name);
  int rc = key ? sdm_names_add(keys, key) : sdm_no_memory();
  sdm_free(key);
  return rc;
}

/* Anything that Sediment would not have named is left alone. */
static bool is_orphan(const char *name, int64_t writer, bool is_own, const sdm_sweep *sweep) {
  int64_t base;
  sdm_file_kind kind;
  const char *suffix;
  if (sdm_segment_name_decode(name, &base, &kind, &suffix) < 0) {
    return strcmp(name, SDM_MANIFEST_NAME ".tmp") == 0 ||
           (!is_own && strcmp(name, SDM_MANIFEST_NAME) == 0);
  }
  if (*suffix) return strcmp(suffix, ".tmp") == 0;
  const sdm_uploaded_segment *u = sdm_manifest_find(sweep->manifest, base);
  return u ? u->writer != writer : !is_own || base < sweep->keep_from;
}

static int delete_keys(sdm_tier_session *t, const sdm_names *keys) {
  int rc = keys->count > 0 ? sdm_tier_authorize(t, SDM_TIER_DELETE) : 0;
  for (size_t i = 0; rc == 0 && i < keys->count; i++) {
    rc = sdm_object_delete(&t->objects, NULL, keys->items[i]);
  }
  return rc;
}

int sdm_tier_sweep_partition(sdm_tier_session *t, const sdm_tier_topic *topic, int32_t partition,
                             const sdm_sweep *sweep) {
  sdm_names logs = {0}, others = {0};
  int rc = 0;
  for (size_t w = 0; rc == 0 && w < writer_count(t); w++) {
    char dir[SDM_KEY_MAX];
    sdm_names names = {0};
    sdm_partition_key(writer_at(t, w), &topic->id, topic->name, partition, dir);
    rc = sdm_object_list(&t->objects, dir, &names);
    for (size_t i = 0; rc == 0 && i < names.count; i++) {
      const char *name = names.items[i];
      if (!is_orphan(name, writer_at(t, w), w == 0, sweep)) continue;
      rc = add_key(strstr(name, ".log") ? &logs : &others, dir, name);
    }
    sdm_names_clear(&names);
  }
  if (rc == 0) rc = delete_keys(t, &others);
  if (rc == 0 && !sweep->keeps_logs) rc = delete_keys(t, &logs);
  sdm_names_clear(&logs);
  sdm_names_clear(&others);
  return rc;
}

static int add_description(sdm_names *keys, int64_t writer, const sdm_uuid *topic_id) {
  char id[SDM_UUID_TEXT + 1], dir[SDM_KEY_MAX];
  sdm_uuid_encode(topic_id, id);
  sdm_writer_key(writer, SDM_TIER_TOPICS, dir);
  int rc = add_key(keys, dir, id);
  sdm_writer_key(writer, id, dir);
  if (rc == 0) rc = add_key(keys, dir, SDM_TIER_KIND);
  return rc == 0 ? add_key(keys, dir, SDM_TIER_POLICY) : rc;
}

/* The description goes first, so that a restore never brings back part of the topic. */
int sdm_tier_sweep_topic(sdm_tier_session *t, const sdm_tier_topic *topic) {
  char dir[SDM_KEY_MAX];
  sdm_names keys = {0};
  sdm_manifest empty = {0};
  sdm_sweep all = {&empty, INT64_MAX, false};
  int rc = 0;
  for (size_t w = 0; rc == 0 && w < writer_count(t); w++) {
    rc = add_description(&keys, writer_at(t, w), &topic->id);
  }
  if (rc == 0) rc = delete_keys(t, &keys);
  sdm_names_clear(&keys);
  for (int32_t p = 0; rc == 0 && p < topic->partitions; p++) {
    sdm_partition_key(writer_at(t, 0), &topic->id, topic->name, p, dir);
    rc = sdm_object_delete(&t->objects, dir, SDM_MANIFEST_NAME);
    if (rc == 0) rc = sdm_tier_sweep_partition(t, topic, p, &all);
  }
  return rc;
}

typedef struct adoption {
  sdm_tier_record *record;
  int64_t writer;
  sdm_names keys;
} adoption;

static int adopt(void *context, const sdm_description *d) {
  adoption *a = context;
  sdm_tier_topic *known = sdm_tier_record_topic(a->record, &d->topic->id, d->topic->name);
  if (!known) return sdm_no_memory();
  if (known->partitions < d->topic->partitions) known->partitions = d->topic->partitions;
  return add_description(&a->keys, a->writer, &d->topic->id);
}

int sdm_tier_sweep_descriptions(sdm_tier_session *t) {
  adoption a = {.record = &t->record};
  int rc = 0;
  for (size_t w = 1; rc == 0 && w < writer_count(t); w++) {
    a.writer = writer_at(t, w);
    rc = sdm_tier_each_description(&t->objects, a.writer, true, adopt, &a);
  }
  if (rc == 0 && a.keys.count > 0) rc = sdm_tier_save_record(t);
  if (rc == 0) rc = delete_keys(t, &a.keys);
  sdm_names_clear(&a.keys);
  return rc;
}
