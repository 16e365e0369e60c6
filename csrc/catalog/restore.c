#include "catalog/restore.h"

#include "catalog/folders.h"

enum { PARTITION_METADATA_BYTES = sizeof "version: 0\ntopic_id: " - 1 + SDM_UUID_TEXT };

static bool is_lost(sdm_fs *fs, const char *dir, const char *name, size_t size) {
  sdm_file_info info;
  int rc = sdm_fs_info_in(fs, dir, name, &info);
  return rc == SDM_NOT_FOUND ? size > 0 : rc == 0 && (size_t)info.size < size;
}

static bool topics_lost(sdm_store *s) {
  return is_lost(s->env.fs, s->env.root, SDM_TOPICS_NAME, atomic_load(&s->topics_file_size));
}

static bool partition_metadata_lost(const sdm_log *l) {
  return l && is_lost(l->fs, l->dir, SDM_METADATA_NAME, PARTITION_METADATA_BYTES);
}

int sdm_store_restore_metadata(sdm_env *env, const sdm_log *l) {
  sdm_store *s = (sdm_store *)((char *)env - offsetof(sdm_store, env));
  if (!topics_lost(s) && !partition_metadata_lost(l)) return 0;
  /* This fails if the copy in memory is outdated, so an old list never replaces a newer one. */
  int rc = sdm_store_topics_lock(s);
  if (rc < 0) return rc;
  if (topics_lost(s)) rc = sdm_store_topics_save(s);
  if (rc == 0 && partition_metadata_lost(l) && sdm_log_in_place(l) == 1) {
    const sdm_topic_entry *topic = sdm_topics_find(&s->topics, l->topic);
    if (topic) rc = sdm_folder_write_metadata(s, l->dir, &topic->id);
  }
  sdm_store_topics_unlock(s);
  return rc;
}
