#include "os/early_sync.h"

static void *run(void *argument) {
  sdm_early_sync *s = argument;
  sdm_failure_note(&s->failure, s->file->fs->sync(s->file));
  atomic_store(&s->finished, true);
  return NULL;
}

int sdm_early_sync_start(sdm_early_sync *s, sdm_file *f) {
  if (s->file && !atomic_load(&s->finished)) return 0;
  int rc = sdm_early_sync_wait(s);
  if (rc < 0) return rc;
  s->file = f;
  atomic_store(&s->finished, false);
  if (sdm_thread_start(&s->thread, run, s) < 0) s->file = NULL;
  return 0;
}

int sdm_early_sync_wait(sdm_early_sync *s) {
  if (s->file) sdm_thread_join(&s->thread);
  s->file = NULL;
  int rc = sdm_failure_tell(&s->failure);
  s->failure.code = 0;
  return rc;
}
