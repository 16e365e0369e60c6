/* Finds, creates and removes the marker file of a kv. */
#include "log/admin/kv_marker.h"

#include <stdio.h>

#include "format/checkpoint.h"

enum { PATH_SIZE = SDM_TOPIC_NAME_MAX + sizeof "-0/" SDM_KV_MARKER };

static const char *marker_path(char path[PATH_SIZE], const char *topic) {
  snprintf(path, PATH_SIZE, "%s-0/" SDM_KV_MARKER, topic);
  return path;
}

int sdm_kv_marker_exists(const sdm_env *env, const char *topic) {
  char path[PATH_SIZE];
  return sdm_fs_has(env->fs, env->root, marker_path(path, topic));
}

void sdm_kv_marker_remove(const sdm_env *env, const char *topic) {
  char path[PATH_SIZE];
  sdm_fs_unlink_in(env->fs, env->root, marker_path(path, topic));
}

int sdm_kv_marker_create(sdm_fs *fs, const char *dir) {
  sdm_file *f;
  int rc = sdm_fs_open_in(fs, dir, SDM_KV_MARKER, SDM_OPEN_WRITE | SDM_OPEN_CREATE, &f);
  if (rc == 0) fs->close(f);
  return rc;
}

int sdm_kv_marker_check_deletion(const sdm_log *l, const char *script, int64_t base_offset) {
  int rc = sdm_kv_marker_exists(l->env, l->topic);
  if (rc != 1) return rc;
  return sdm_fail(SDM_POLICY,
                  "policy script '%s' returned \"delete\" for the segment at offset %lld of %s-%d, "
                  "but topic '%s' is a kv and would lose live keys; delete keys with a key "
                  "function, or stop using the topic as a kv and remove %s/%s-0/" SDM_KV_MARKER,
                  script, (long long)base_offset, l->topic, l->partition, l->topic, l->env->root,
                  l->topic);
}
