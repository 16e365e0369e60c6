#include "log/open/leader_epoch.h"

#include "base/mem.h"
#include "format/epochs.h"

int sdm_leader_epoch_read(const sdm_log *l, int32_t *epoch) {
  char *path = sdm_format("%s/%s", l->dir, SDM_EPOCHS_NAME), *text = NULL;
  sdm_epochs epochs = {0};
  size_t size = 0;
  int rc = path ? sdm_fs_read_all(l->fs, path, SDM_EPOCHS_MAX, &text, &size) : sdm_no_memory();
  if (rc == 0 && (rc = sdm_epochs_decode(&epochs, text, size)) == 0 && epochs.count > 0)
    *epoch = epochs.entries[epochs.count - 1].epoch;
  sdm_epochs_free(&epochs);
  sdm_free(text);
  sdm_free(path);
  return rc == SDM_NOT_FOUND || rc == SDM_CORRUPT ? 0 : rc;
}
