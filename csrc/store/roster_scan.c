#include "store/roster_scan.h"

#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/xxh.h"

/* The layout that roster.c writes. */
enum { AT_SIZE = 16, AT_HASH = 24, HEADER = 32, TEXT_MAX = 64 << 20, FIRST_SLOT_BYTE = 1 };

/* Without the lock, a read may overlap a write and fail the hash. */
enum { ATTEMPTS = 5 };

static int open_in_root(sdm_store *s, const char *name, sdm_file **out) {
  char *path = sdm_format("%s/%s", s->env.root, name);
  if (!path) {
    sdm_no_memory();
    return SDM_NO_MEMORY;
  }
  int rc = s->env.fs->open(s->env.fs, path, SDM_OPEN_READ, out);
  sdm_free(path);
  return rc;
}

/* Returns 1 if the text was intact and has been appended, else 0 or an error code. */
static int append_text(sdm_file *f, sdm_buf *out) {
  uint8_t head[HEADER];
  size_t got = 0;
  int rc = f->fs->read(f, head, sizeof head, 0, &got);
  if (rc < 0 || got < sizeof head) return rc;
  uint64_t size = sdm_get64(head + AT_SIZE);
  if (size > TEXT_MAX) return 0;
  if ((rc = sdm_buf_reserve(out, sizeof size + (size_t)size)) < 0) return rc;
  uint8_t *entry = out->data + out->size, *text = entry + sizeof size;
  rc = f->fs->read(f, text, (size_t)size, HEADER, &got);
  if (rc < 0 || got != size) return rc;
  if ((sdm_hash64(text, got) ^ sdm_hash64(head, AT_HASH)) != sdm_get64(head + AT_HASH)) return 0;
  sdm_put64(entry, size);
  out->size += sizeof size + got;
  return 1;
}

static int scan_file(sdm_store *s, const char *name, sdm_buf *out) {
  sdm_file *f = NULL;
  int rc = open_in_root(s, name, &f);
  if (rc < 0) return rc == SDM_NOT_FOUND ? 0 : rc;
  for (int i = 0; rc == 0 && i < ATTEMPTS; i++) rc = append_text(f, out);
  f->fs->close(f);
  return rc < 0 ? rc : 0;
}

static bool is_roster(const char *name) {
  size_t prefix = strlen(SDM_GROUP_PREFIX);
  return strncmp(name, SDM_GROUP_PREFIX, prefix) == 0 && strlen(name) == prefix + 32;
}

int sdm_roster_scan(sdm_store *s, sdm_buf *out) {
  sdm_names names = {0};
  int rc = sdm_store_check(s);
  if (rc == 0) rc = s->env.fs->list(s->env.fs, s->env.root, &names);
  for (size_t i = 0; rc == 0 && i < names.count; i++) {
    if (is_roster(names.items[i])) rc = scan_file(s, names.items[i], out);
  }
  sdm_names_clear(&names);
  return rc;
}

int sdm_roster_probe(sdm_store *s, const void *group, size_t size, int first, int last) {
  char name[sizeof SDM_GROUP_PREFIX + 32];
  struct sdm_hash128 h = sdm_hash128(group, size);
  snprintf(name, sizeof name, SDM_GROUP_PREFIX "%016llx%016llx", (unsigned long long)h.hi,
           (unsigned long long)h.lo);
  sdm_file *f = NULL;
  int held = 0, rc = sdm_store_check(s);
  if (rc < 0) return rc;
  if ((rc = open_in_root(s, name, &f)) < 0) return rc == SDM_NOT_FOUND ? 0 : rc;
  for (int slot = first; rc == 0 && slot <= last; slot++) {
    rc = f->fs->lock(f, FIRST_SLOT_BYTE + slot, SDM_LOCK_SHARED, false);
    if (rc == SDM_LOCKED) {
      held++;
      rc = 0;
    } else if (rc == 0) {
      rc = f->fs->lock(f, FIRST_SLOT_BYTE + slot, SDM_LOCK_NONE, false);
    }
  }
  f->fs->close(f);
  return rc < 0 ? rc : held;
}
