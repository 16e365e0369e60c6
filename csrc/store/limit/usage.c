#include "store/limit/usage.h"

#include <string.h>

#include "base/mem.h"
#include "catalog/folders.h"
#include "format/checkpoint.h"
#include "format/epochs.h"
#include "format/snapshot.h"
#include "format/state_file.h"
#include "log/journal/page.h"
#include "os/disk.h"
#include "remote/manifest.h"

int64_t sdm_store_limit(sdm_store *s) {
  sdm_mutex_lock(&s->lock);
  int64_t limit = sdm_config_store_limit(&s->defaults);
  sdm_mutex_unlock(&s->lock);
  return limit;
}

static bool starts_with(const char *name, const char *prefix) {
  return strncmp(name, prefix, strlen(prefix)) == 0;
}

static bool ends_with(const char *name, const char *suffix) {
  size_t size = strlen(name), suffix_size = strlen(suffix);
  return size >= suffix_size && strcmp(name + size - suffix_size, suffix) == 0;
}

/* Whether a file that is no part of a segment is the store's, and lasting. The journal is not:
** maintenance empties it. */
static bool is_own(const char *name) {
  static const char *const NAMES[] = {
      SDM_TOPICS_NAME,         SDM_CONTROL_NAME,        SDM_RESERVE_NAME,
      SDM_JOURNAL_PAGE_NAME,   SDM_STATE_NAME,          SDM_MANIFEST_NAME,
      SDM_METADATA_NAME,       SDM_EPOCHS_NAME,         SDM_CLEANER_CHECKPOINT,
      SDM_RECOVERY_CHECKPOINT, SDM_LOG_START_CHECKPOINT};
  static const char *const PREFIXES[] = {SDM_SNAPSHOT_PREFIX, SDM_GROUP_PREFIX, SDM_POLICY_PREFIX,
                                         "sediment.run-", "sediment.load-"};
  if (ends_with(name, ".tmp") || ends_with(name, ".next")) return false;
  for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++) {
    if (strcmp(name, NAMES[i]) == 0) return true;
  }
  for (size_t i = 0; i < sizeof PREFIXES / sizeof *PREFIXES; i++) {
    if (starts_with(name, PREFIXES[i])) return true;
  }
  return false;
}

static int64_t bytes_of(sdm_fs *fs, const char *dir, const char *name) {
  sdm_file_info info;
  char *path = sdm_format("%s/%s", dir, name);
  bool is_file = path && fs->path_info(fs, path, &info) == 0 && !info.directory;
  sdm_free(path);
  return is_file ? info.size - info.unallocated : 0;
}

static sdm_usage measure(sdm_fs *fs, const char *dir, sdm_usage_visitor *visit, void *context) {
  sdm_usage usage = {0};
  sdm_names names = {0};
  fs->list(fs, dir, &names);
  for (size_t i = 0; i < names.count; i++) {
    const char *name = names.items[i], *suffix;
    int64_t base;
    sdm_file_kind kind;
    if (sdm_segment_name_decode(name, &base, &kind, &suffix) < 0) {
      if (is_own(name)) usage.lasting += bytes_of(fs, dir, name);
    } else if (strcmp(suffix, ".deleted") == 0) {
      usage.deleted += bytes_of(fs, dir, name);
    } else if (!*suffix) {
      int64_t bytes = bytes_of(fs, dir, name);
      usage.lasting += bytes;
      if (visit) visit(context, base, bytes);
    }
  }
  sdm_names_clear(&names);
  return usage;
}

sdm_usage sdm_usage_of_root(sdm_store *s) { return measure(s->env.fs, s->env.root, NULL, NULL); }

sdm_usage sdm_usage_of_partition(sdm_store *s, const char *topic, int32_t partition,
                                 sdm_usage_visitor *visit, void *context) {
  char *dir = sdm_format("%s/%s-%d", s->env.root, topic, partition);
  sdm_usage usage = dir ? measure(s->env.fs, dir, visit, context) : (sdm_usage){0};
  sdm_free(dir);
  return usage;
}

int64_t sdm_usage_of_tables(sdm_store *s, const sdm_names *root, const sdm_uuid *topic_id) {
  char prefix[sizeof SDM_SNAPSHOT_PREFIX + SDM_UUID_TEXT] = SDM_SNAPSHOT_PREFIX;
  sdm_uuid_encode(topic_id, prefix + strlen(prefix));
  int64_t bytes = 0;
  for (size_t i = 0; i < root->count; i++) {
    const char *name = root->items[i];
    if (starts_with(name, prefix) && is_own(name)) bytes += bytes_of(s->env.fs, s->env.root, name);
  }
  return bytes;
}

int sdm_usage_of_store(sdm_store *s, sdm_usage *out) {
  sdm_topic_entry *topics;
  size_t count;
  int rc = sdm_store_copy_topics(s, &topics, &count);
  if (rc != 0) return rc;
  *out = sdm_usage_of_root(s);
  for (const sdm_topic_entry *t = topics; t < topics + count; t++) {
    for (int32_t p = 0; t->state == SDM_TOPIC_LIVE && p < t->partitions; p++) {
      sdm_usage usage = sdm_usage_of_partition(s, t->name, p, NULL, NULL);
      out->lasting += usage.lasting;
      out->deleted += usage.deleted;
    }
  }
  sdm_free(topics);
  return 0;
}
