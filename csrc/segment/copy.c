#include "segment/copy.h"

#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/mem.h"
#include "os/page_cache.h"

enum { BLOCK = 1 << 20 };

/* Zeros become a hole: a preallocated file may be a gigabyte of them. */
static int copy_bytes(sdm_file *in, int64_t file_size, int64_t size, sdm_file *out) {
  uint8_t *block = sdm_malloc(BLOCK);
  sdm_cache_guard source = {0}, target = {0};
  size_t got = BLOCK;
  int64_t at = 0;
  int rc = block ? 0 : sdm_no_memory();
  sdm_cache_guard_reads(&source, in, size < file_size ? size : file_size);
  for (; rc == 0 && got == BLOCK && at < size; at += (int64_t)got) {
    rc = in->fs->read(in, block, size - at < BLOCK ? (size_t)(size - at) : BLOCK, at, &got);
    bool zeros = rc == 0 && sdm_is_zeroed(block, got);
    if (rc == 0 && !zeros) rc = out->fs->write(out, block, got, at);
    if (rc < 0) got = 0;
    sdm_cache_passed(&source, at);
    if (got == BLOCK) sdm_cache_written(&target, out, at, got, true);
    if (zeros && got == BLOCK) at = sdm_min(sdm_fs_skip_hole(in, at + BLOCK), size) - BLOCK;
  }
  sdm_cache_guard_end(&source);
  sdm_cache_guard_end(&target);
  sdm_free(block);
  return rc == 0 ? out->fs->truncate(out, at) : rc;
}

int sdm_copy_open(sdm_fs *fs, sdm_file *in, int64_t size, const char *to) {
  sdm_file_info info;
  sdm_file *out;
  int rc = fs->info(in, &info);
  if (rc == 0) rc = fs->open(fs, to, SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_FRESH, &out);
  if (rc < 0) return rc;
  rc = copy_bytes(in, info.size, size, out);
  if (rc == 0) rc = fs->set_modified(out, info.modified_ms);
  fs->close(out);
  return rc;
}

int sdm_copy_file(sdm_fs *fs, const char *from, const char *to) {
  sdm_file *in;
  int rc = fs->open(fs, from, SDM_OPEN_READ, &in);
  if (rc < 0) return rc;
  rc = sdm_copy_open(fs, in, INT64_MAX, to);
  fs->close(in);
  return rc;
}

int sdm_sync_file(sdm_fs *fs, const char *path) {
  sdm_file *f;
  sdm_file_info info;
  int rc = fs->open(fs, path, SDM_OPEN_READ, &f);
  if (rc < 0) return rc;
  rc = fs->sync(f);
  if (rc == 0 && fs->descriptor && fs->info(f, &info) == 0 && info.links == 1) sdm_cache_evict(f);      /* A link shares its pages with the source. */
  fs->close(f);
  return rc;
}

int sdm_sync_files(sdm_fs *fs, const char *dir) {
  sdm_names names = {0};
  int rc = fs->list(fs, dir, &names);
  for (size_t i = 0; rc == 0 && i < names.count; i++) {
    char *path = sdm_format("%s/%s", dir, names.items[i]);
    rc = path ? sdm_sync_file(fs, path) : sdm_no_memory();
    sdm_free(path);
  }
  sdm_names_clear(&names);
  return rc == 0 ? fs->sync_dir(fs, dir, NULL) : rc;
}
