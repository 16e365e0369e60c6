#include "segment/lost.h"

#include <string.h>

#include "segment/segment.h"
#include "segment/swap_note.h"

int sdm_no_directory(const char *path) {
  return sdm_fail(SDM_NOT_FOUND, "%s is not a directory; expected a partition directory with .log files", path);
}

/* A preallocated index without entries is all zeros. */
static int has_entries(sdm_fs *fs, const char *dir, const char *name) {
  uint8_t first[SDM_INDEX_ENTRY];
  size_t got = 0;
  int rc = sdm_fs_read_start(fs, dir, name, first, sizeof first, &got);
  if (rc < 0) return rc == SDM_NOT_FOUND ? 0 : rc;
  for (size_t i = 0; rc == 0 && i < got; i++) rc = first[i] != 0;
  return rc;
}

/* Under any suffix: one that is being deleted is not lost. The names are sorted, and those with a base stand together. */
static bool has_log(const sdm_names *names, size_t i, int64_t base) {
  int64_t other;
  sdm_file_kind kind;
  const char *suffix;
  while (i > 0 && strncmp(names->items[i - 1], names->items[i], 20) == 0) i--;
  for (; i < names->count; i++) {
    if (sdm_segment_name_decode(names->items[i], &other, &kind, &suffix) < 0) continue;
    if (other != base) return false;
    if (kind == SDM_FILE_LOG) return true;
  }
  return false;
}

bool sdm_segment_is_lost(const sdm_names *names, size_t i, int64_t *base) {
  sdm_file_kind kind;
  if (!sdm_segment_name_has_suffix(names->items[i], "", base, &kind)) return false;
  return kind == SDM_FILE_DIGEST && !has_log(names, i, *base);
}

int sdm_check_none_lost_in(sdm_fs *fs, const char *dir, const sdm_names *names) {
  int64_t swap_from, swap_to;
  bool begun = false;
  int rc = sdm_swap_pending(fs, dir, names, &swap_from, &swap_to);
  for (size_t i = 0; rc == 0 && i < names->count; i++) {
    int64_t base;
    sdm_file_kind kind;
    if (!sdm_segment_name_has_suffix(names->items[i], "", &base, &kind)) continue;
    begun = begun || kind == SDM_FILE_LOG;
    if (!begun || (kind != SDM_FILE_INDEX && kind != SDM_FILE_TIMEINDEX) || (base >= swap_from && base < swap_to) || has_log(names, i, base)) continue;
    if ((rc = has_entries(fs, dir, names->items[i])) <= 0) continue;
    rc = sdm_fail(SDM_CORRUPT, "%s/%020lld.log is missing, though its index exists: records are lost; take the directory from another replica, "
        "or remove the index to continue without them", dir, (long long)base);
  }
  return rc;
}

int sdm_check_none_lost(sdm_fs *fs, const char *dir) {
  sdm_names names = {0};
  int rc = fs->list(fs, dir, &names);
  if (rc == 0) rc = sdm_check_none_lost_in(fs, dir, &names);
  sdm_names_clear(&names);
  return rc;
}
