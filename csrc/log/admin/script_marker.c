/* Finds and creates the marker file of a script's deletions. */
#include "log/admin/script_marker.h"

int sdm_script_marker_exists(const sdm_log *l) {
  return sdm_fs_has(l->fs, l->dir, SDM_SCRIPT_MARKER);
}

int sdm_script_marker_save(const sdm_log *l) {
  sdm_file *f;
  int rc = sdm_fs_open_in(l->fs, l->dir, SDM_SCRIPT_MARKER, SDM_OPEN_WRITE | SDM_OPEN_CREATE, &f);
  if (rc < 0) return rc;
  l->fs->close(f);
  return l->fs->sync_dir(l->fs, l->dir, NULL);
}
