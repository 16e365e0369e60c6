#include "segment/remote_segment.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/xxh.h"
#include "remote/block_cache.h"

_Static_assert((int)SDM_SEGMENT_OBJECTS == SDM_FILE_KINDS, "one object for each file");

typedef struct remote_fs {
  sdm_fs fs;
  sdm_remote *remote;
  sdm_uploaded_segment uploaded;
  uint64_t id;      /* plus the kind, an object's id in the cache */
  size_t key_start; /* in a path, after the URL */
  atomic_uint lost; /* a bit for each kind of optional file that is missing or truncated */
  sdm_bookmarks *_Atomic bookmarks;
} remote_fs;

typedef struct remote_file {
  sdm_file file;
  sdm_file_kind kind;
  sdm_cached_object object;
  char path[];
} remote_file;

static _Thread_local struct {
  bool active;
  unsigned flags;
  uint64_t call; /* for the cache */
  int code;
  bool is_transient;
  char *message;
} scope;

void sdm_fetch_begin(unsigned flags) {
  scope.active = true;
  scope.flags = flags;
}

bool sdm_fetch_failed(void) { return scope.code != 0; }

int sdm_fetch_end(int rc) {
  if (scope.message) {
    rc = sdm_fail_cause(sdm_fail(scope.code, "%s", scope.message), scope.is_transient);
  } else if (scope.code != 0) {
    rc = sdm_no_memory();
  }
  sdm_free(scope.message);
  memset(&scope, 0, sizeof scope);
  return rc;
}

static int kind_of(const remote_fs *r, const char *path, sdm_file_kind *kind) {
  const char *suffix;
  int rc = sdm_segment_name_decode(strrchr(path, '/') + 1, &(int64_t){0}, kind, &suffix);
  if (rc == 0 && r->uploaded.objects[*kind].size >= 0) return 0;
  return sdm_fail(SDM_NOT_FOUND, "%s was not uploaded", path);
}

static int remote_path_info(sdm_fs *fs, const char *path, sdm_file_info *out) {
  const remote_fs *r = (remote_fs *)fs;
  sdm_file_kind kind = SDM_FILE_LOG;
  int rc = kind_of(r, path, &kind);
  *out = (sdm_file_info){.size = r->uploaded.objects[kind].size,
                         .modified_ms = r->uploaded.modified_ms,
                         .inode = (uint64_t)r->uploaded.inode,
                         .links = 1};
  return rc;
}

static int remote_info(sdm_file *f, sdm_file_info *out) {
  return remote_path_info(f->fs, f->path, out);
}

static int remote_open(sdm_fs *fs, const char *path, int flags, sdm_file **out) {
  const remote_fs *r = (remote_fs *)fs;
  sdm_file_kind kind = SDM_FILE_LOG;
  int rc =
      flags ? sdm_fail(SDM_READONLY, "%s is in the remote tier", path) : kind_of(r, path, &kind);
  if (rc != 0) return rc;
  remote_file *f = sdm_malloc(sizeof *f + strlen(path) + 1);
  if (!f) return sdm_no_memory();
  f->file = (sdm_file){.fs = fs, .path = memcpy(f->path, path, strlen(path) + 1)};
  f->kind = kind;
  f->object = (sdm_cached_object){r->remote, r->id + kind, r->uploaded.objects[kind].size, ""};
  snprintf(f->object.key, sizeof f->object.key, "%s", path + r->key_start);
  *out = &f->file;
  return 0;
}

static int remote_unlink(sdm_fs *fs, const char *path) {
  (void)fs;
  return sdm_fail(SDM_READONLY, "%s is in the remote tier", path);
}

static void remote_close(sdm_file *f) { sdm_free(f); }

static int remote_read(sdm_file *file, void *bytes, size_t size, int64_t position, size_t *got) {
  const remote_file *f = (remote_file *)file;
  remote_fs *r = (remote_fs *)file->fs;
  size_t left = position < f->object.size ? (size_t)(f->object.size - position) : 0;
  *got = size < left ? size : left;
  if (scope.code != 0 || *got == 0) return scope.code != 0 ? SDM_IO : 0;
  bool optional = f->kind != SDM_FILE_LOG && !(scope.flags & SDM_FETCH_STRICT);
  if (optional && (r->lost & 1u << f->kind)) return sdm_fail(SDM_IO, "%s is lost", file->path);
  int rc = scope.flags & SDM_FETCH_NO_WAIT
               ? sdm_block_cache_try(&f->object, bytes, *got, position, &scope.call)
               : sdm_block_cache_read(&f->object, bytes, *got, position);
  if (rc == 0) return 0;
  if (optional && rc == SDM_CORRUPT) {
    r->lost |= 1u << f->kind;
  } else if (scope.active) {
    scope.code = rc;
    scope.is_transient = sdm_failed_transiently();
    scope.message = sdm_strdup(sdm_errmsg());
  }
  return SDM_IO;
}

static void release(sdm_fs *fs) {
  sdm_remote_unref(((remote_fs *)fs)->remote);
  sdm_bookmarks_free(((remote_fs *)fs)->bookmarks);
  sdm_free(fs);
}

int sdm_remote_segment_new(sdm_remote *remote, const sdm_manifest *m, const sdm_uploaded_segment *u,
                           sdm_segment **out) {
  char dir[SDM_URL_MAX + 1 + SDM_KEY_MAX];
  remote_fs *r = sdm_calloc(1, sizeof *r);
  if (!r) return sdm_no_memory();
  r->fs = (sdm_fs){.open = remote_open,
                   .close = remote_close,
                   .unlink = remote_unlink,
                   .read = remote_read,
                   .info = remote_info,
                   .quick_info = remote_info,
                   .path_info = remote_path_info};
  r->remote = sdm_remote_ref(remote);
  r->uploaded = *u;
  sdm_remote_url(remote, dir);
  r->key_start = strlen(dir) + 1;
  dir[r->key_start - 1] = '/';
  sdm_partition_key(u->writer, &m->topic_id, m->topic, m->partition, dir + r->key_start);
  /* Stores with different credentials do not share cached blocks. */
  r->id = sdm_hash64_on(sdm_hash64_on(sdm_remote_id(remote), u, sizeof *u), dir, strlen(dir));
  int rc = sdm_segment_open(&r->fs, dir, u->base_offset, false, out);
  if (rc != 0) {
    release(&r->fs);
    return rc;
  }
  (*out)->release_fs = release;
  (*out)->records = u->records;
  (*out)->last_tombstone = u->last_tombstone;
  (*out)->first_timestamp = u->first_timestamp;
  (*out)->max_timestamp = u->max_timestamp;
  return 0;
}

bool sdm_remote_segment_is(const sdm_segment *s, const sdm_uploaded_segment *u) {
  return s->base_offset == u->base_offset && sdm_segment_is_remote(s) &&
         ((remote_fs *)s->fs)->uploaded.writer == u->writer;
}

/* A reader that cannot wait needs the corrupt bytes a moment longer, to skip them. */
void sdm_remote_segment_drop_cache(const sdm_segment *s) {
  remote_fs *r = (remote_fs *)s->fs;
  r->lost = 0;
  for (unsigned kind = 0; kind < SDM_FILE_KINDS; kind++) {
    sdm_block_cache_expire(r->id + kind, scope.flags & SDM_FETCH_NO_WAIT ? 1000 : 0);
  }
}

sdm_bookmarks *sdm_remote_segment_bookmarks(const sdm_segment *s) {
  return sdm_segment_is_remote(s) ? ((remote_fs *)s->fs)->bookmarks : NULL;
}

static sdm_bookmarks *create_bookmarks(const sdm_segment *s) {
  if (!sdm_segment_is_remote(s)) return NULL;
  remote_fs *r = (remote_fs *)s->fs;
  sdm_bookmarks *none = NULL, *fresh = r->bookmarks ? NULL : sdm_bookmarks_new(s->size);
  if (!atomic_compare_exchange_strong(&r->bookmarks, &none, fresh)) sdm_bookmarks_free(fresh);
  return r->bookmarks;
}

void sdm_remote_segment_passed_batch(const sdm_segment *s, sdm_index_entry batch) {
  sdm_bookmarks *b = sdm_fetch_failed() ? NULL : create_bookmarks(s);
  if (!b) return;
  sdm_bookmarks_note_batch(b, batch);
  scope.call = 0; /* A repeated search does not need the earlier blocks. */
}

void sdm_remote_segment_passed_time(const sdm_segment *s, int64_t ms, int64_t offset) {
  sdm_bookmarks *b = create_bookmarks(s);
  if (b) sdm_bookmarks_note_time(b, ms, offset);
}
