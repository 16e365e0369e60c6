#include "store/roster.h"

#include <string.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/xxh.h"
#include "catalog/store.h"
#include "config/group_names.h"
#include "log/reserve.h"

enum { AT_MAGIC = 0, AT_TOKEN = 8, AT_SIZE = 16, AT_HASH = 24, HEADER = 32, MOST = 64 << 20, NO_SLOT = -1, LOCK_BYTE = 0 };

[[gnu::nonstring]] static const char MAGIC[8] = "SDMGROUP";

struct sdm_roster {
  sdm_store *store;                        /* a reference */
  char *path;
  sdm_file *file;                          /* NULL if reopening it failed */
  int slot;
  size_t group_size;
  char group[];
};

static int64_t byte_of(int slot) { return 1 + slot; }

/* ---- opening ---- */

static bool is_awaited(const sdm_roster *r) {
  sdm_store *s = r->store;
  bool found = false;
  sdm_mutex_lock(&s->lock);
  for (size_t i = 0; i < s->topics.count && !found; i++) found = sdm_group_names_has(s->topics.entries[i]->config.retention_groups, r->group, r->group_size);
  sdm_mutex_unlock(&s->lock);
  return found;
}

/* Only a group of retention.groups can free a full disk of what it holds, so it may use the reserve to join. */
static bool borrow(sdm_roster *r, int rc, sdm_file **loan) { return rc == SDM_DISK_FULL && is_awaited(r) && sdm_reserve_borrow(&r->store->env, rc, loan); }

static int open_file(sdm_roster *r) {
  sdm_fs *fs = r->store->env.fs;
  r->slot = NO_SLOT;
  sdm_file *loan;
  int flags = SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_LOCKS, rc = fs->open(fs, r->path, flags, &r->file);
  return borrow(r, rc, &loan) ? sdm_reserve_repay(&r->store->env, loan, fs->open(fs, r->path, flags, &r->file)) : rc;
}

static void let_go(sdm_roster *r) {
  if (r->file) r->store->env.fs->close(r->file);
  r->file = NULL;
  r->slot = NO_SLOT;
}

static char *path_of(const sdm_store *s, const void *group, size_t size) {
  struct sdm_hash128 h = sdm_hash128(group, size);
  return sdm_format("%s/" SDM_GROUP_PREFIX "%016llx%016llx", s->env.root, (unsigned long long)h.hi, (unsigned long long)h.lo);
}

int sdm_roster_open(sdm_store *s, const void *group, size_t size, sdm_roster **out) {
  int rc = sdm_store_check_writable(s);
  if (rc < 0) return rc;
  sdm_roster *r = sdm_calloc(1, sizeof *r + size);
  if (!r) return sdm_no_memory();
  r->store = sdm_store_ref(s);
  r->group_size = size;
  if (size > 0) memcpy(r->group, group, size);
  r->path = path_of(s, group, size);
  rc = r->path ? open_file(r) : sdm_no_memory();
  if (rc == 0) *out = r;
  else sdm_roster_close(r);
  return rc;
}

void sdm_roster_close(sdm_roster *r) {
  if (!r) return;
  bool forked = r->store->fork_count != sdm_fork_count();   /* then its locks may have been left locked */
  let_go(r);
  sdm_free(r->path);
  if (!forked) sdm_store_unref(r->store);
  sdm_free(r);
}

/* The file may have been out of reach when it was to be opened anew. */
static int check(sdm_roster *r) {
  int rc = sdm_store_check(r->store);
  return rc == 0 && !r->file ? open_file(r) : rc;
}

/* ---- the lock ---- */

static int lock_byte(const sdm_roster *r, int64_t byte, sdm_lock_mode mode, bool wait) { return r->file->fs->lock(r->file, byte, mode, wait); }

int sdm_roster_lock(sdm_roster *r) {
  int rc = check(r);
  while (rc == 0 && (rc = lock_byte(r, LOCK_BYTE, SDM_LOCK_EXCLUSIVE, true)) == 0 && (rc = sdm_file_has_name(r->file, r->path)) == 0) {
    let_go(r);
    rc = open_file(r);
  }
  return rc < 0 ? rc : 0;
}

void sdm_roster_unlock(sdm_roster *r) {
  if (r->file) lock_byte(r, LOCK_BYTE, SDM_LOCK_NONE, false);
}

/* ---- the text ---- */

/* A file that was removed has none: who has it open is to look at the one in its place. */
int sdm_roster_token(sdm_roster *r, uint64_t *token) {
  uint8_t head[AT_SIZE];
  size_t got = 0;
  sdm_file_info info = {.links = 1};
  int rc = check(r);
  if (rc == 0) rc = r->file->fs->info(r->file, &info);
  if (rc == 0 && info.links > 0) rc = r->file->fs->read(r->file, head, sizeof head, 0, &got);
  if (rc < 0) return rc;
  *token = got == sizeof head && memcmp(head, MAGIC, sizeof MAGIC) == 0 ? sdm_get64(head + AT_TOKEN) : 0;
  return 0;
}

/* The hash covers all but itself. */
static uint64_t hash_of(const uint8_t *head, const void *text, size_t size) {
  return sdm_hash64(text, size) ^ sdm_hash64(head, AT_HASH);
}

static int read_text(sdm_file *f, sdm_buf *text, uint64_t *token) {
  uint8_t head[HEADER];
  size_t got = 0, size;
  text->size = 0;
  *token = 0;
  int rc = f->fs->read(f, head, sizeof head, 0, &got);
  if (rc < 0 || got < sizeof head || memcmp(head, MAGIC, sizeof MAGIC) != 0) return rc;
  size = (size_t)sdm_get64(head + AT_SIZE);
  if (size > MOST) return 0;
  if ((rc = sdm_buf_reserve(text, size)) < 0) return rc;
  rc = f->fs->read(f, text->data, size, HEADER, &got);
  if (rc < 0 || got != size || hash_of(head, text->data, size) != sdm_get64(head + AT_HASH)) return rc;
  text->size = size;
  *token = sdm_get64(head + AT_TOKEN);
  return 0;
}

int sdm_roster_read(sdm_roster *r, sdm_buf *text, uint64_t *token) {
  int rc = check(r);
  return rc < 0 ? rc : read_text(r->file, text, token);
}

static int new_token(uint64_t *token) {
  int rc = 0;
  do rc = sdm_random(token, sizeof *token);
  while (rc == 0 && *token == 0);
  return rc;
}

int sdm_roster_write(sdm_roster *r, const void *text, size_t size, uint64_t *token) {
  sdm_buf all = {0};
  int rc = check(r);
  if (rc == 0 && size > MOST) rc = sdm_fail(SDM_TOO_LARGE, "%s would be larger than %d bytes", r->path, MOST);
  if (rc == 0) rc = new_token(token);
  if (rc < 0) return rc;
  if ((rc = sdm_buf_reserve(&all, HEADER + size)) < 0) return rc;
  uint8_t *head = all.data;
  memcpy(head, MAGIC, sizeof MAGIC);
  sdm_put64(head + AT_TOKEN, *token);
  sdm_put64(head + AT_SIZE, size);
  sdm_put64(head + AT_HASH, hash_of(head, text, size));
  memcpy(head + HEADER, text, size);
  rc = r->file->fs->write(r->file, head, HEADER + size, 0);
  sdm_file *loan;
  if (borrow(r, rc, &loan)) rc = sdm_reserve_repay(&r->store->env, loan, r->file->fs->write(r->file, head, HEADER + size, 0));
  if (rc == 0) rc = r->file->fs->truncate(r->file, (int64_t)(HEADER + size));
  sdm_buf_free(&all);
  return rc;
}

/* ---- who lives ---- */

int sdm_roster_claim(sdm_roster *r, int slot) {
  int rc = sdm_roster_release(r);
  if (rc == 0) rc = lock_byte(r, byte_of(slot), SDM_LOCK_EXCLUSIVE, false);
  if (rc == SDM_LOCKED) return 0;
  if (rc < 0) return rc;
  r->slot = slot;
  return 1;
}

int sdm_roster_release(sdm_roster *r) {
  int rc = check(r);
  if (rc == 0 && r->slot != NO_SLOT) rc = lock_byte(r, byte_of(r->slot), SDM_LOCK_NONE, false);
  if (rc == 0) r->slot = NO_SLOT;
  return rc;
}

/* Its own slot it must not try: it would let go of it. */
int sdm_roster_is_alive(sdm_roster *r, int slot) {
  int rc = check(r);
  if (rc < 0) return rc;
  if (slot == r->slot) return 1;
  rc = lock_byte(r, byte_of(slot), SDM_LOCK_SHARED, false);
  if (rc == SDM_LOCKED) return 1;
  return rc < 0 ? rc : lock_byte(r, byte_of(slot), SDM_LOCK_NONE, false);
}

int sdm_roster_remove(sdm_roster *r) {
  int rc = check(r);
  return rc == 0 ? r->file->fs->unlink(r->file->fs, r->path) : rc;
}

/* ---- observers ---- */

static int scan_file(sdm_store *s, const char *name, sdm_buf *out) {
  enum { ATTEMPTS = 5 };                   /* Without the lock, a read may overlap a write and fail the hash. */
  sdm_buf text = SDM_BUF_INIT;
  sdm_file *f;
  uint64_t token = 0;
  uint8_t size[8];
  int rc = sdm_fs_open_in(s->env.fs, s->env.root, name, SDM_OPEN_READ, &f);
  if (rc < 0) return rc == SDM_NOT_FOUND ? 0 : rc;
  for (int i = 0; rc == 0 && token == 0 && i < ATTEMPTS; i++) rc = read_text(f, &text, &token);
  f->fs->close(f);
  sdm_put64(size, text.size);
  if (rc == 0 && token != 0 && (rc = sdm_buf_append(out, size, sizeof size)) == 0) rc = sdm_buf_append(out, text.data, text.size);
  sdm_buf_free(&text);
  return rc;
}

int sdm_roster_scan(sdm_store *s, sdm_buf *out) {
  sdm_names names = {0};
  size_t prefix = strlen(SDM_GROUP_PREFIX);
  int rc = sdm_store_check(s);
  if (rc == 0) rc = s->env.fs->list(s->env.fs, s->env.root, &names);
  for (size_t i = 0; rc == 0 && i < names.count; i++) {
    const char *name = names.items[i];
    if (strncmp(name, SDM_GROUP_PREFIX, prefix) == 0 && strlen(name) == prefix + 32) rc = scan_file(s, name, out);
  }
  sdm_names_clear(&names);
  return rc;
}

int sdm_roster_probe(sdm_store *s, const void *group, size_t size, int first, int last) {
  sdm_fs *fs = s->env.fs;
  sdm_file *f;
  int held = 0, rc = sdm_store_check(s);
  if (rc < 0) return rc;
  char *path = path_of(s, group, size);
  rc = path ? fs->open(fs, path, SDM_OPEN_READ, &f) : sdm_no_memory();
  sdm_free(path);
  if (rc < 0) return rc == SDM_NOT_FOUND ? 0 : rc;
  for (int slot = first; rc >= 0 && slot <= last; slot++) {
    rc = fs->probe_lock(f, byte_of(slot), last - slot + 1);
    if (rc == SDM_LOCK_NONE) break; /* Members take the lowest slots, so most are free. */
    if (rc >= 0 && slot < last) rc = fs->probe_lock(f, byte_of(slot), 1);
    held += rc == SDM_LOCK_EXCLUSIVE;
  }
  fs->close(f);
  return rc < 0 ? rc : held;
}
