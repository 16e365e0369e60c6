#include "os/stamp.h"

#include "base/clock.h"
#include "base/xxh.h"

/* Inodes are reused, and file times advance in ticks, or on some file systems in seconds. */
enum { TICK_MS = 25, COARSE_TICK_MS = 2025 };

uint64_t sdm_file_stamp(sdm_fs *fs, const char *dir, const char *name) {
  sdm_file_info info;
  int64_t now = sdm_wall_ms();
  bool is_simulated = !fs->directory;
  if (is_simulated || sdm_fs_info_in(fs, dir, name, &info) != 0) return 0;
  int64_t tick = info.modified_ms % 1000 == 0 ? COARSE_TICK_MS : TICK_MS;
  if (info.modified_ms > now - tick && info.modified_ms < now + COARSE_TICK_MS) return 0;
  const uint64_t fields[] = {info.inode, (uint64_t)info.size, (uint64_t)info.modified_ms};
  return sdm_hash64(fields, sizeof fields);
}
