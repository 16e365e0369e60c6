#include "store/in_place.h"

#include "base/mem.h"
#include "log/log.h"
#include "os/directory.h"
#include "os/host.h"

void sdm_store_note_path(sdm_store *s, const char *path) {
  char *absolute = sdm_absolute_path(path);
  sdm_mutex_lock(&s->lock);
  sdm_free(s->latest_path);
  s->latest_path = absolute;
  sdm_mutex_unlock(&s->lock);
}

/* A store follows its directory when that is moved, but others now use the one at its path. */
static bool has_successor(sdm_store *s) {
  sdm_fs *unpinned = sdm_fs_posix();
  sdm_file_info info;
  sdm_mutex_lock(&s->lock);
  const char *path = s->latest_path ? s->latest_path : sdm_directory_root(s->env.fs);
  bool exists = path && unpinned->path_info(unpinned, path, &info) == 0;
  sdm_mutex_unlock(&s->lock);
  return exists && info.directory && (info.inode != s->inode || info.device != s->device);
}

int sdm_topic_check_directory(sdm_topic *t, int64_t second) {
  sdm_log *log = t->log_count > 0 ? t->logs[0] : NULL;
  if (!log || !log->control) return 0;
  int rc = has_successor(t->store) ? 0 : sdm_log_in_place(log);
  if (second != t->place_second || rc != 1) t->place_checks = 0;
  t->place_second = second;
  t->place_checks += rc == 1;
  if (rc != 0) return rc < 0 ? rc : 0;
  /* Deleting or importing a topic also moves the directory, but sets this flag first. */
  if (atomic_load(&log->control->deleted) != SDM_GONE_NOT) return 0;
  return sdm_fail(SDM_IO, "%s was removed or replaced while in use; open the store again",
                  log->dir);
}
