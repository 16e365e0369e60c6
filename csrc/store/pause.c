#include "store/pause.h"

#include "catalog/bookkeeping.h"

#define RESUMED_NAME "sediment.resumed"

int sdm_is_unused_backup(const sdm_store *s) {
  int is_backup = sdm_fs_has(s->env.fs, s->env.root, SDM_ORIGIN_NAME);
  if (is_backup <= 0) return is_backup;
  int is_resumed = sdm_fs_has(s->env.fs, s->env.root, RESUMED_NAME);
  return is_resumed < 0 ? is_resumed : !is_resumed;
}

int sdm_pause_if_backup(sdm_store *s) {
  int rc = sdm_is_unused_backup(s);
  if (rc == 1) atomic_store(&s->control->is_paused, 1);
  return rc < 0 ? rc : 0;
}

/* If the marker is lost or cannot be created, the next incarnation only waits for another append.
** So a full disk does not keep the cleanup from resuming. */
void sdm_cleanup_resume(sdm_store *s) {
  if (!atomic_exchange(&s->control->is_paused, 0)) return;
  sdm_fs *fs = s->env.fs;
  sdm_file *marker;
  int flags = SDM_OPEN_WRITE | SDM_OPEN_CREATE;
  if (sdm_fs_open_in(fs, s->env.root, RESUMED_NAME, flags, &marker) == 0) fs->close(marker);
}

void sdm_cleanup_resume_after_append(const sdm_topic *t, int rc) {
  if (rc != 0 && rc != SDM_DISK_FULL) return;
  if (!sdm_cleanup_is_paused(t->store)) return;
  if (sdm_may_be_bookkeeping(t->entry.name, t->config.kind)) return;
  if (sdm_topic_name_is_reserved(t->entry.name)) return;
  sdm_cleanup_resume(t->store);
}
