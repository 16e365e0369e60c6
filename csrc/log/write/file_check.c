#include "log/write/file_check.h"

#include "log/state.h"

int sdm_log_check_segment(sdm_log *l, int64_t size) {
  sdm_file_info info = {0};
  int rc = sdm_log_check_page(l); /* `size` was read from it. */
  if (rc < 0) return rc;
  rc = sdm_segment_path_info(l->fs, l->dir, l->active->base_offset, SDM_FILE_LOG, "", &info);
  if (rc < 0 && rc != SDM_NOT_FOUND) return rc;
  if (rc == 0 && info.inode == l->active->inode && info.size >= size) return 0;
  atomic_store(&l->control->failed, SDM_NOT_FOUND);
  return sdm_log_check_writable(l);
}

/* Without the state file a power failure would reuse offsets and forget the purge floor. */
static int restore_state(sdm_log *l) {
  sdm_control *c = l->control;
  sdm_file_info info = {0};
  if (c->state_sequence == 0) return 0;
  int rc = sdm_fs_info_in(l->fs, l->dir, SDM_STATE_NAME, &info);
  if (rc != SDM_NOT_FOUND && (rc < 0 || info.size >= SDM_STATE_BYTES)) return rc;
  int64_t end = atomic_load(&c->log_end), reserved = atomic_load(&c->reserved_end);
  rc = 0;
  for (int slot = 0; rc == 0 && slot < 2; slot++) {
    rc = sdm_log_state_write_locked(l, reserved > end ? reserved : end, false);
  }
  return rc == 0 ? l->fs->sync_dir(l->fs, l->dir, NULL) : rc;
}

int sdm_log_check_files(sdm_log *l, int64_t size) {
  int rc = sdm_log_check_segment(l, size);
  if (rc < 0 || !l->opened) return rc;
  rc = sdm_log_in_place(l);
  if (rc == 0) atomic_store(&l->control->unlinked, 1);
  return rc < 0 ? rc : restore_state(l);
}

int sdm_log_check_before_write(sdm_log *l, sdm_file *f, int64_t size, int64_t now) {
  sdm_file_info info;
  if (now == l->files_checked_ms && l->fs->quick_info(f, &info) == 0 && info.links == 1 &&
      info.size >= size) {
    return sdm_log_check_page(l);
  }
  l->files_checked_ms = now;
  return sdm_log_check_files(l, size);
}
