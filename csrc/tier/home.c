/* A process that cannot call statx does not know the directory's creation time, and cannot compute
** the hash. It compares the other parts of the identity, which are saved beside the record. */
#include "tier/home.h"

#include <inttypes.h>

#include "base/mem.h"
#include "base/xxh.h"
#include "os/identity.h"
#include "remote/lines.h"
#include "remote/manifest.h"
#include "segment/segment.h"

#define HOME_NAME "sediment.tier.home"
#define N " %" PRId64

static int64_t hash_of(const sdm_identity *i) {
  uint64_t parts[] = {i->inode, i->created, i->subvolume};
  return (int64_t)sdm_hash64(parts, sizeof parts);
}

static int write_identity(sdm_fs *fs, const char *root, const sdm_identity *i, int64_t hash) {
  sdm_buf text = SDM_BUF_INIT;
  int rc = sdm_buf_printf(&text, "sediment-home 1\ndirectory" N N N N "\n", (int64_t)i->inode,
                          (int64_t)i->created, (int64_t)i->subvolume, (int64_t)i->generation);
  if (rc == 0 && hash != hash_of(i)) rc = sdm_buf_printf(&text, "hash" N "\n", hash);
  if (rc == 0) rc = sdm_lines_add_checksum(&text);
  if (rc == 0) rc = sdm_fs_replace(fs, root, HOME_NAME, text.data, text.size);
  sdm_buf_free(&text);
  return rc;
}

static uint64_t read_part(sdm_lines *l) {
  return (uint64_t)sdm_lines_number(l, INT64_MIN, INT64_MAX);
}

/* Returns 1, 0 if the file is missing or corrupt, or an error. */
static int read_identity(sdm_fs *fs, const char *root, sdm_identity *out, int64_t *hash) {
  char *path = sdm_format("%s/" HOME_NAME, root), *text = NULL;
  size_t size = 0;
  sdm_lines l;
  int rc = path ? sdm_fs_read_all(fs, path, 4096, &text, &size) : sdm_no_memory();
  if (rc == 0 && (rc = sdm_lines_open(&l, text, size, "sediment-home")) == 0) {
    sdm_lines_expect(&l, "directory");
    out->inode = read_part(&l);
    out->created = read_part(&l);
    out->subvolume = read_part(&l);
    out->generation = read_part(&l);
    *hash = sdm_lines_next(&l, "hash") ? (int64_t)read_part(&l) : hash_of(out);
    rc = sdm_lines_close(&l);
  }
  sdm_free(text);
  sdm_free(path);
  return rc == 0 ? 1 : rc == SDM_NOT_FOUND || rc == SDM_CORRUPT ? 0 : rc;
}

int sdm_tier_home_save(sdm_fs *fs, const char *root, int64_t *hash) {
  sdm_identity identity;
  int rc = sdm_directory_identity(fs, root, &identity);
  *hash = hash_of(&identity);
  return rc == 0 ? write_identity(fs, root, &identity, *hash) : rc;
}

typedef struct evidence {
  size_t originals, copies;
} evidence;

static int examine_partition(sdm_fs *fs, const char *dir, evidence *e) {
  sdm_manifest m;
  int rc = sdm_manifest_read(fs, dir, &m);
  for (size_t i = 0; rc >= 0 && i < m.count; i++) {
    sdm_file_info info;
    rc = sdm_segment_path_info(fs, dir, m.segments[i].base_offset, SDM_FILE_LOG, "", &info);
    if (rc == 0) ++*((int64_t)info.inode == m.segments[i].inode ? &e->originals : &e->copies);
    if (rc == SDM_NOT_FOUND) rc = 0;
  }
  sdm_manifest_free(&m);
  return rc < 0 && rc != SDM_CORRUPT ? rc : 0;
}

/* Format 3 saved only the hash, but its manifests name the inodes of the files that it uploaded.
** A backup shares those inodes, but has no role. Returns 1, 0 or an error. */
static int has_original_segments(sdm_fs *fs, const char *root, const sdm_tier_record *r) {
  evidence e = {0};
  int rc = 0;
  for (const sdm_tier_topic *t = r->topics; t < r->topics + r->count; t++) {
    for (int32_t p = 0; rc == 0 && e.copies == 0 && p < t->partitions; p++) {
      char *dir = sdm_format("%s/%s-%d", root, t->name, p);
      rc = dir ? examine_partition(fs, dir, &e) : sdm_no_memory();
      sdm_free(dir);
    }
  }
  return rc < 0 ? rc : e.originals > 0 && e.copies == 0;
}

int sdm_tier_home_check(sdm_fs *fs, const char *root, const sdm_tier_record *r, bool upgrade) {
  sdm_identity present, saved = {0};
  int64_t saved_hash = 0;
  int rc = sdm_directory_identity(fs, root, &present);
  if (rc == 0) rc = read_identity(fs, root, &saved, &saved_hash);
  if (rc < 0) return rc;
  if (rc == 1 && saved_hash == r->directory) return sdm_identity_matches(&saved, &present);
  /* The record may have been written without statx. */
  sdm_identity undated = {.inode = present.inode, .subvolume = present.subvolume};
  rc = hash_of(&present) == r->directory || hash_of(&undated) == r->directory;
  /* A snapshot of a subvolume has the same inodes. */
  if (!rc && !present.created && !present.subvolume) rc = has_original_segments(fs, root, r);
  /* After a failure, the next round retries. */
  if (rc == 1 && upgrade) write_identity(fs, root, &present, r->directory);
  return rc;
}
