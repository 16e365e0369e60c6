/* A process that cannot call statx does not know the directory's creation time, and cannot compute
** the hash. It compares the other parts of the identity, which are saved beside the record. */
#include "tier/home.h"

#include <inttypes.h>

#include "base/mem.h"
#include "base/xxh.h"
#include "os/identity.h"
#include "remote/lines.h"

#define HOME_NAME "sediment.tier.home"
#define N " %" PRId64

static int64_t hash_of(const sdm_identity *i) {
  uint64_t parts[] = {i->inode, i->created, i->subvolume};
  return (int64_t)sdm_hash64(parts, sizeof parts);
}

static int write_identity(sdm_fs *fs, const char *root, const sdm_identity *i) {
  sdm_buf text = SDM_BUF_INIT;
  int rc = sdm_buf_printf(&text, "sediment-home 1\ndirectory" N N N N "\n", (int64_t)i->inode,
                          (int64_t)i->created, (int64_t)i->subvolume, (int64_t)i->generation);
  if (rc == 0) rc = sdm_lines_add_checksum(&text);
  if (rc == 0) rc = sdm_fs_replace(fs, root, HOME_NAME, text.data, text.size);
  sdm_buf_free(&text);
  return rc;
}

static uint64_t read_part(sdm_lines *l) {
  return (uint64_t)sdm_lines_number(l, INT64_MIN, INT64_MAX);
}

/* Returns 1, 0 if the file is missing or corrupt, or an error. */
static int read_identity(sdm_fs *fs, const char *root, sdm_identity *out) {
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
  return rc == 0 ? write_identity(fs, root, &identity) : rc;
}

int sdm_tier_home_check(sdm_fs *fs, const char *root, int64_t hash, bool upgrade) {
  sdm_identity present, saved = {0};
  int rc = sdm_directory_identity(fs, root, &present);
  if (rc == 0) rc = read_identity(fs, root, &saved);
  if (rc < 0) return rc;
  if (rc == 1 && hash_of(&saved) == hash) return sdm_identity_matches(&saved, &present);
  if (hash_of(&present) != hash) present.created = 0; /* It may have been written without statx. */
  if (hash_of(&present) != hash) return 0;
  if (upgrade) write_identity(fs, root, &present); /* After a failure, the next round retries. */
  return 1;
}
