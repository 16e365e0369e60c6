#include "remote/objects.h"

#include <stdio.h>
#include <string.h>

#include "base/crc32c.h"
#include "os/page_cache.h"

static int send(const sdm_objects *o, const char *dir, const char *name, sdm_object_request *r) {
  char key[SDM_KEY_MAX];
  snprintf(key, sizeof key, "%s%s%s", dir ? dir : "", dir ? "/" : "", name);
  r->key = key;
  r->cancel = o->cancel;
  int rc = o->patience ? sdm_supervised_request(o->remote, r, o->patience)
                       : sdm_remote_request(o->remote, r);
  r->key = NULL;
  return rc;
}

typedef struct download {
  const char *name;
  size_t limit;
  sdm_buf *out;
} download;

static int collect(void *context, const void *bytes, size_t size) {
  download *d = context;
  if (size <= d->limit - d->out->size) return sdm_buf_append(d->out, bytes, size);
  return sdm_fail(SDM_CORRUPT, "the remote object %s is larger than %zu bytes", d->name, d->limit);
}

int sdm_object_get(const sdm_objects *o, const char *dir, const char *name, size_t limit,
                   sdm_buf *out) {
  download d = {name, limit, out};
  sdm_object_request r = {SDM_OBJECT_GET, .size = -1, .sink = collect, .context = &d};
  sdm_buf_clear(out);
  int rc = send(o, dir, name, &r);
  if (rc == 0 && (rc = sdm_buf_append(out, "", 1)) == 0) out->size--;
  return rc;
}

int sdm_object_delete(const sdm_objects *o, const char *dir, const char *name) {
  return send(o, dir, name, &(sdm_object_request){.op = SDM_OBJECT_DELETE});
}

static int add_name(void *names, const void *name, size_t size) {
  return size > 0 && size < 256 && !memchr(name, '/', size) ? sdm_names_add(names, name) : 0;
}

int sdm_object_list(const sdm_objects *o, const char *dir, sdm_names *out) {
  sdm_object_request r = {SDM_OBJECT_LIST, .sink = add_name, .context = out};
  return send(o, NULL, dir, &r);
}

static int add_to_sum(void *context, const void *bytes, size_t size) {
  sdm_object_sum *sum = context;
  sum->size += (int64_t)size;
  sum->crc = sdm_crc32c((uint32_t)sum->crc, bytes, size);
  return 0;
}

typedef struct file_sink {
  sdm_file *file;
  sdm_object_sum *sum;
} file_sink;

static int write_file(void *context, const void *bytes, size_t size) {
  file_sink *to = context;
  int rc = to->file->fs->write(to->file, bytes, size, to->sum->size);
  return rc == 0 ? add_to_sum(to->sum, bytes, size) : rc;
}

int sdm_object_download(const sdm_objects *o, const char *dir, const char *name, sdm_file *to,
                        sdm_object_sum *out) {
  file_sink sink = {to, out};
  sdm_object_request r = {SDM_OBJECT_GET, .size = -1, .sink = write_file, .context = &sink};
  *out = (sdm_object_sum){0};
  return send(o, dir, name, &r);
}

/* `r` may have a source with the expected content. */
static int compare(const sdm_objects *o, const char *dir, const char *name, sdm_object_request r,
                   sdm_object_sum sum) {
  r.op = SDM_OBJECT_STAT;
  r.size = sum.size;
  r.crc = -1;
  int rc = send(o, dir, name, &r);
  sdm_object_sum found = {r.size, sum.crc < 0 ? -1 : r.crc};
  if (rc == 0 && found.size == sum.size && found.crc < 0 && sum.crc >= 0) {
    found = (sdm_object_sum){0};
    r = (sdm_object_request){SDM_OBJECT_GET, .size = -1, .sink = add_to_sum, .context = &found};
    rc = send(o, dir, name, &r);
  }
  if (rc != 0 || (found.size == sum.size && found.crc == sum.crc)) return rc;
  return sdm_fail(SDM_CORRUPT, "the remote object %s%s%s differs from what was uploaded",
                  dir ? dir : "", dir ? "/" : "", name);
}

int sdm_object_verify(const sdm_objects *o, const char *dir, const char *name, sdm_object_sum sum) {
  return compare(o, dir, name, (sdm_object_request){0}, sum);
}

static int store(const sdm_objects *o, const char *dir, const char *name, sdm_object_request *r,
                 sdm_object_sum sum) {
  r->op = SDM_OBJECT_PUT;
  r->size = sum.size;
  r->crc = sum.crc;
  int rc = send(o, dir, name, r);
  if (rc != 0 || (rc = compare(o, dir, name, *r, sum)) != SDM_NOT_FOUND) return rc;
  return sdm_fail(SDM_CORRUPT, "the remote object %s%s%s is missing after its upload",
                  dir ? dir : "", dir ? "/" : "", name);
}

static int read_memory(void *data, void *bytes, size_t size, int64_t position) {
  memcpy(bytes, (uint8_t *)data + position, size);
  return 0;
}

int sdm_object_put(const sdm_objects *o, const char *dir, const char *name, const sdm_buf *bytes) {
  sdm_object_request r = {.source = read_memory, .context = bytes->data};
  sdm_object_sum sum = {0};
  add_to_sum(&sum, bytes->data, bytes->size);
  return store(o, dir, name, &r, sum);
}

static int read_file(void *file, void *bytes, size_t size, int64_t position) {
  sdm_file *f = file;
  size_t got = 0;
  int rc = f->fs->read(f, bytes, size, position, &got);
  return rc < 0 || got == size ? rc : sdm_fail(SDM_IO, "%s shrank during its upload", f->path);
}

int sdm_object_upload(const sdm_objects *o, const char *dir, const char *name, sdm_file *from,
                      sdm_object_sum *out) {
  sdm_object_request r = {.source = read_file, .context = from};
  sdm_cache_guard cache = {0};
  sdm_file_info info = {0};
  sdm_buf chunk = SDM_BUF_INIT;
  int rc = from->fs->info(from, &info);
  if (rc == 0) rc = sdm_buf_reserve(&chunk, 64 << 10);
  sdm_cache_guard_reads(&cache, from, info.size);
  for (*out = (sdm_object_sum){0}; rc == 0 && out->size < info.size;) {
    size_t left = (size_t)(info.size - out->size),
           n = left < chunk.capacity ? left : chunk.capacity;
    if ((rc = read_file(from, chunk.data, n, out->size)) == 0) add_to_sum(out, chunk.data, n);
  }
  sdm_buf_free(&chunk);
  if (rc == 0) rc = store(o, dir, name, &r, *out);
  sdm_cache_guard_end(&cache);
  return rc;
}

int sdm_object_confirm(const sdm_objects *o, const char *dir, const char *name, sdm_object_sum sum,
                       sdm_fs *fs, const char *original) {
  sdm_file *f = NULL;
  sdm_file_info info = {0};
  sdm_cache_guard cache = {0};
  if (fs->open(fs, original, SDM_OPEN_READ, &f) != 0) return sdm_object_verify(o, dir, name, sum);
  bool usable = fs->info(f, &info) == 0 && info.size == sum.size;
  sdm_object_request r = {.source = usable ? read_file : NULL, .context = f};
  sdm_cache_guard_reads(&cache, f, info.size);
  int rc = compare(o, dir, name, r, sum);
  sdm_cache_guard_end(&cache);
  fs->close(f);
  return rc;
}
