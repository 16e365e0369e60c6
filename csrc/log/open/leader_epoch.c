#include "log/open/leader_epoch.h"

#include "base/mem.h"

int sdm_epochs_read(sdm_fs *fs, const char *dir, sdm_epochs *out) {
  char *path = sdm_format("%s/%s", dir, SDM_EPOCHS_NAME), *text = NULL;
  size_t size = 0;
  int rc = path ? sdm_fs_read_all(fs, path, SDM_EPOCHS_MAX, &text, &size) : sdm_no_memory();
  if (rc == 0) rc = sdm_epochs_decode(out, text, size);
  sdm_free(text);
  sdm_free(path);
  return rc;
}

int sdm_leader_epoch_read(const sdm_log *l, int32_t *epoch) {
  sdm_epochs epochs = {0};
  int rc = sdm_epochs_read(l->fs, l->dir, &epochs);
  if (rc == 0 && epochs.count > 0) *epoch = epochs.entries[epochs.count - 1].epoch;
  sdm_epochs_free(&epochs);
  return rc == SDM_NOT_FOUND || rc == SDM_CORRUPT ? 0 : rc;
}
