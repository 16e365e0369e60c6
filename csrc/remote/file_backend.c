#include "remote/file_backend.h"

#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "base/xxh.h"
#include "os/page_cache.h"

enum { CHUNK = 64 << 10 };

static size_t chunk_size(int64_t left) { return left < CHUNK ? (size_t)left : CHUNK; }

static int check_cancel(const sdm_object_request *r) {
  return r->cancel && atomic_load(r->cancel) ? sdm_fail(SDM_CLOSED, "the store is closing") : 0;
}

static int get(sdm_fs *fs, const char *path, sdm_object_request *r, uint8_t *buffer) {
  sdm_file *f;
  size_t got = 1;
  int64_t end = r->size < 0 ? INT64_MAX : r->position + r->size;
  int rc = fs->open(fs, path, SDM_OPEN_READ, &f);
  if (rc != 0) return rc;
  for (int64_t at = r->position; rc == 0 && got > 0 && at < end; at += (int64_t)got) {
    rc = fs->read(f, buffer, chunk_size(end - at), at, &got);
    if (rc == 0) rc = r->sink(r->context, buffer, got);
    if (rc == 0) rc = check_cancel(r);
  }
  if (r->size < 0) sdm_cache_evict(f);
  fs->close(f);
  return rc;
}

static int write_file(sdm_fs *fs, const char *path, sdm_object_request *r, uint8_t *buffer) {
  sdm_file *f;
  int rc = fs->open(fs, path, SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_FRESH, &f);
  if (rc != 0) return rc;
  for (int64_t at = 0; rc == 0 && at < r->size; at += CHUNK) {
    rc = r->source(r->context, buffer, chunk_size(r->size - at), at);
    if (rc == 0) rc = fs->write(f, buffer, chunk_size(r->size - at), at);
    if (rc == 0) rc = check_cancel(r);
  }
  if (rc == 0) rc = fs->sync(f);
  sdm_cache_evict(f); /* Verification must read the medium. */
  fs->close(f);
  return rc;
}

/* Creates or syncs each directory from the root down. */
static int each_parent(sdm_fs *fs, char *path, size_t root_size, bool create) {
  int rc = 0;
  for (char *p = path + root_size + create; rc == 0 && (p = strchr(p, '/')) != NULL; *p++ = '/') {
    *p = 0;
    rc = create ? fs->make_dir(fs, path) : fs->sync_dir(fs, path, NULL);
  }
  return rc;
}

/* Every store may replace the marker, so each text of it has a temporary file of its own. A store
** that retries after a crash reuses that file. */
static int name_temporary(const char *path, sdm_object_request *r, uint8_t *buffer, char **out) {
  size_t size = chunk_size(r->size);
  bool is_marker = strcmp(r->key, SDM_TIER_MARKER) == 0;
  int rc = is_marker ? r->source(r->context, buffer, size, 0) : 0;
  if (rc != 0) return rc;
  *out = is_marker ? sdm_format("%s.%016" PRIx64 ".tmp", path, sdm_hash64(buffer, size))
                   : sdm_format("%s.tmp", path);
  return *out ? 0 : sdm_no_memory();
}

static int put(sdm_fs *fs, char *path, size_t root_size, sdm_object_request *r, uint8_t *buffer) {
  sdm_failure failure = {0};
  char *temporary = NULL;
  int rc = name_temporary(path, r, buffer, &temporary);
  if (rc != 0) return rc;
  rc = each_parent(fs, path, root_size, true);
  if (rc == 0) rc = write_file(fs, temporary, r, buffer);
  if (rc == 0) rc = fs->rename(fs, temporary, path);
  if (rc == 0) rc = each_parent(fs, path, root_size, false);
  sdm_failure_note(&failure, rc);
  if (rc < 0) fs->unlink(fs, temporary);
  sdm_free(temporary);
  return sdm_failure_tell(&failure);
}

/* As in an object store, a directory disappears with its last entry. */
static int remove_object(sdm_fs *fs, char *path, size_t root_size) {
  int rc = fs->unlink(fs, path);
  do {
    *strrchr(path, '/') = 0;
  } while (rc == 0 && strlen(path) > root_size && fs->remove_dir(fs, path) == 0);
  return rc == 0 ? fs->sync_dir(fs, path, NULL) : rc;
}

static int list(sdm_fs *fs, const char *path, sdm_object_request *r) {
  sdm_names names = {0};
  int rc = fs->list(fs, path, &names);
  for (size_t i = 0; rc == 0 && i < names.count; i++) {
    rc = r->sink(r->context, names.items[i], strlen(names.items[i]));
  }
  sdm_names_clear(&names);
  return rc == SDM_NOT_FOUND ? 0 : rc;
}

static int perform(sdm_fs *fs, char *path, size_t root_size, sdm_object_request *r) {
  sdm_file_info info = {0};
  if (r->op == SDM_OBJECT_DELETE) return remove_object(fs, path, root_size);
  if (r->op == SDM_OBJECT_LIST) return list(fs, path, r);
  if (r->op == SDM_OBJECT_STAT) {
    int rc = fs->path_info(fs, path, &info);
    r->size = info.size;
    return rc;
  }
  uint8_t *buffer = sdm_malloc(CHUNK);
  if (!buffer) return sdm_no_memory();
  int rc = r->op == SDM_OBJECT_GET ? get(fs, path, r, buffer) : put(fs, path, root_size, r, buffer);
  sdm_free(buffer);
  return rc;
}

static int create_root(sdm_fs *fs, const char *root) {
  int rc = fs->path_info(fs, root, &(sdm_file_info){0});
  if (rc == SDM_NOT_FOUND && (rc = fs->make_dir(fs, root)) == SDM_NOT_FOUND) {
    return sdm_fail(SDM_UNAVAILABLE,
                    "the parent directory of the remote tier %s does not exist; mount or create it",
                    root);
  }
  return rc == 0 ? sdm_fs_sync_parent(fs, root) : rc;
}

/* A rehearsal by another user must not leave files that the original's user cannot change. */
static int find_marker(sdm_fs *pinned, const char *root, bool is_needed) {
  char *path = sdm_format("%s/" SDM_TIER_MARKER, root);
  int rc = path ? sdm_fs_follow_owner(pinned, path) : sdm_no_memory();
  sdm_free(path);
  return rc == SDM_NOT_FOUND && !is_needed ? 0 : rc;
}

/* The pin keeps the request in the directory that has the marker, even if it is unmounted. */
int sdm_file_backend_request(sdm_fs *fs, const char *root, sdm_object_request *r) {
  bool is_marker = strcmp(r->key, SDM_TIER_MARKER) == 0;
  /* A forced claim lists the topics to tell a lost marker from an empty mount point. */
  const char *name = strrchr(r->key, '/') ? strrchr(r->key, '/') + 1 : r->key;
  bool needs_marker = !is_marker && strcmp(name, SDM_TIER_TOPICS) != 0;
  sdm_fs *pinned = NULL;
  char *path = sdm_format("%s/%s", root, r->key);
  if (!path) return sdm_no_memory();
  int rc = is_marker && r->op == SDM_OBJECT_PUT ? create_root(fs, root) : 0;
  if (rc == 0) rc = sdm_fs_pin(fs, root, SDM_PIN_HOLD, &pinned);
  if (rc == 0) rc = find_marker(pinned, root, needs_marker);
  if (rc == SDM_NOT_FOUND && !is_marker) {
    rc = sdm_fail(SDM_UNAVAILABLE, "the remote tier %s has no " SDM_TIER_MARKER "; is it mounted?",
                  root);
  }
  if (rc == 0) rc = perform(pinned, path, strlen(root), r);
  sdm_fs_unref(pinned);
  sdm_free(path);
  return rc;
}
