/* What is the same for every implementation of the table in fs.h. */
#include "os/fs.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

static char *join(const char *dir, const char *name) {
  char *path = sdm_malloc(strlen(dir) + strlen(name) + sizeof "/");
  if (path) stpcpy(stpcpy(stpcpy(path, dir), "/"), name);
  return path;
}

int sdm_fs_open_in(sdm_fs *fs, const char *dir, const char *name, int flags, sdm_file **out) {
  char *path = join(dir, name);
  int rc = path ? fs->open(fs, path, flags, out) : sdm_no_memory();
  sdm_free(path);
  return rc;
}

int sdm_fs_info_in(sdm_fs *fs, const char *dir, const char *name, sdm_file_info *out) {
  char *path = join(dir, name);
  int rc = path ? fs->path_info(fs, path, out) : sdm_no_memory();
  sdm_free(path);
  return rc;
}

int sdm_fs_has(sdm_fs *fs, const char *dir, const char *name) {
  int rc = sdm_fs_info_in(fs, dir, name, &(sdm_file_info){0});
  return rc == 0 ? 1 : rc == SDM_NOT_FOUND ? 0 : rc;
}

int sdm_fs_unlink_in(sdm_fs *fs, const char *dir, const char *name) {
  char *path = join(dir, name);
  int rc = path ? fs->unlink(fs, path) : sdm_no_memory();
  sdm_free(path);
  return rc;
}

int sdm_fs_read_start(sdm_fs *fs, const char *dir, const char *name, void *bytes, size_t size,
                      size_t *got) {
  sdm_file *f;
  int rc = sdm_fs_open_in(fs, dir, name, SDM_OPEN_READ, &f);
  if (rc < 0) return rc;
  rc = fs->read(f, bytes, size, 0, got);
  fs->close(f);
  return rc;
}

int sdm_fs_probe_lock_in(sdm_fs *fs, const char *dir, const char *name, int64_t byte) {
  sdm_file *f;
  int rc = sdm_fs_open_in(fs, dir, name, SDM_OPEN_READ, &f);
  if (rc < 0) return rc;
  rc = fs->probe_lock(f, byte, 1);
  fs->close(f);
  return rc;
}

void sdm_fs_remove_scratch(sdm_fs *fs, const char *dir) {
  sdm_names names = {0};
  if (!fs->directory || fs->list(fs, dir, &names) < 0) return;
  for (size_t i = 0; i < names.count; i++) {
    if (strncmp(names.items[i], SDM_SCRATCH_PREFIX, strlen(SDM_SCRATCH_PREFIX)) != 0) continue;
    char *path = sdm_format("%s/%s", dir, names.items[i]);
    if (path && fs->unlink(fs, path) < 0) fs->remove_dir(fs, path);
    sdm_free(path);
  }
  sdm_names_clear(&names);
}

/* The size is taken first, so that bytes appended during the call are not skipped. */
int64_t sdm_fs_skip_hole(sdm_file *f, int64_t position) {
  sdm_file_info info;
  if (!f->fs->descriptor || f->fs->quick_info(f, &info) < 0) return position;
  int64_t data = lseek(f->fs->descriptor(f), (off_t)position, SEEK_DATA);
  if (data < 0 && errno == ENXIO) data = info.size;
  return data > position ? data : position;
}

int sdm_file_opened_size(sdm_fs *fs, sdm_file *f, int64_t *size) {
  sdm_file_info info = {.size = f->opened_size};
  int rc = f->has_opened_size ? 0 : fs->info(f, &info);
  *size = info.size;
  return rc;
}

int sdm_file_has_name(sdm_file *f, const char *path) {
  sdm_file_info own, named;
  int rc = f->fs->info(f, &own);
  if (rc == 0) rc = f->fs->path_info(f->fs, path, &named);
  if (rc < 0) return rc == SDM_NOT_FOUND ? 0 : rc;
  return own.inode == named.inode && own.device == named.device;
}

int sdm_fs_read_all(sdm_fs *fs, const char *path, size_t limit, char **bytes, size_t *size) {
  sdm_file *f;
  sdm_file_info info;
  char *data = NULL;
  size_t got = 0;
  int rc = fs->open(fs, path, SDM_OPEN_READ, &f);
  if (rc < 0) return rc;
  rc = sdm_file_opened_size(fs, f, &info.size);
  if (rc == 0 && (uint64_t)info.size > limit) rc = sdm_fail(SDM_CORRUPT, "%s has %lld bytes; the limit is %zu", path, (long long)info.size, limit);
  if (rc < 0) goto out;
  data = sdm_malloc((size_t)info.size + 1);
  rc = data ? fs->read(f, data, (size_t)info.size, 0, &got) : sdm_no_memory();
out:
  fs->close(f);
  if (rc < 0) {
    sdm_free(data);
    return rc;
  }
  data[got] = 0;
  *bytes = data;
  *size = got;
  return 0;
}

static int write_synced(sdm_fs *fs, const char *path, const void *bytes, size_t size) {
  sdm_file *f;
  int rc = fs->open(fs, path, SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_FRESH, &f);
  if (rc < 0) return rc;
  rc = fs->write(f, bytes, size, 0);
  if (rc == 0) rc = fs->sync(f);
  fs->close(f);
  return rc;
}

int sdm_fs_create_synced(sdm_fs *fs, const char *dir, const char *name, const void *bytes, size_t size) {
  char *path = join(dir, name);
  char *fresh = sdm_format("%s/%s.tmp", dir, name);
  int rc = path && fresh ? write_synced(fs, fresh, bytes, size) : sdm_no_memory();
  if (rc == 0) rc = fs->rename(fs, fresh, path);
  if (rc < 0 && fresh) {                   /* half a file would only take room, on a disk that may be full */
    sdm_failure why = {0};
    sdm_failure_note(&why, rc);
    fs->unlink(fs, fresh);
    rc = sdm_failure_tell(&why);
  }
  sdm_free(path);
  sdm_free(fresh);
  return rc;
}

int sdm_fs_replace(sdm_fs *fs, const char *dir, const char *name, const void *bytes, size_t size) {
  int rc = sdm_fs_create_synced(fs, dir, name, bytes, size);
  return rc == 0 ? fs->sync_dir(fs, dir, NULL) : rc;
}

int sdm_fs_sync_parent(sdm_fs *fs, const char *path) {
  bool lost = false;
  char *parent = sdm_strdup(path), *slash = parent ? strrchr(parent, '/') : NULL;
  int rc = parent ? 0 : sdm_no_memory();
  if (slash) {
    *(slash == parent ? slash + 1 : slash) = 0;
    rc = fs->sync_dir(fs, parent, &lost);
    if (!lost) rc = 0;
  }
  sdm_free(parent);
  return rc;
}

void sdm_names_clear(sdm_names *n) {
  for (size_t i = 0; i < n->count; i++) sdm_free(n->items[i]);
  sdm_free(n->items);
  *n = (sdm_names){0};
}

int sdm_names_add(sdm_names *n, const char *name) {
  char **items = sdm_grown(n->items, n->count, &n->capacity, sizeof *items);
  if (!items) return sdm_no_memory();
  n->items = items;
  char *copy = sdm_strdup(name);
  if (!copy) return sdm_no_memory();
  n->items[n->count++] = copy;
  return 0;
}

static int by_name(const void *a, const void *b) {
  return strcmp(*(char *const *)a, *(char *const *)b);
}

void sdm_names_sort(sdm_names *n) {
  if (n->count > 1) qsort(n->items, n->count, sizeof *n->items, by_name);
}

bool sdm_names_has(const sdm_names *sorted, const char *name) {
  return sorted->count > 0 && bsearch(&name, sorted->items, sorted->count, sizeof *sorted->items, by_name);
}
