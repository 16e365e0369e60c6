#include "catalog/membership.h"

#include <string.h>

#include "log/attach.h"
#include "log/journal/page.h"
#include "os/disk.h"
#include "os/page_layout.h"

[[gnu::nonstring]] static const char MAGIC[8] = SDM_STORE_PAGE_MAGIC;

enum { VERSION = SDM_STORE_PAGE_VERSION, CONTROL_BYTES = 4096 };
_Static_assert(sizeof(sdm_store_control) <= CONTROL_BYTES / 2, "the table locks follow");

enum { LOCK_FILE = SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_LOCKS };

static int replaced_while_open(const sdm_store *s, const char *name) {
  return sdm_fail(SDM_LOCKED,
                  "%s/%s was removed or replaced while another process has the store open; close "
                  "the store there first",
                  s->env.root, name);
}

/* Takes Kafka's own lock on a log directory, so that no broker runs there at the same time. */
static int lock_out_brokers(sdm_store *s) {
  sdm_fs *fs = s->env.fs;
  int rc = sdm_fs_open_in(fs, s->env.root, ".lock", LOCK_FILE, &s->broker_lock_file);
  /* Unlocking fails only on a file system without locks. */
  if (rc == 0) rc = fs->lock(s->broker_lock_file, 0, SDM_LOCK_NONE, false);
  if (rc < 0) return rc;
  rc = fs->lock(s->broker_lock_file, 0, SDM_LOCK_SHARED, false);
  if (rc != SDM_LOCKED) return rc;
  return sdm_fail(rc, "%s is the log directory of a Kafka broker that is running; stop it first",
                  s->env.root);
}

/* With a new lock file this process would take live writers for crashed. So each writer names its
** lock file by a lock on the directory, which cannot be replaced, and all must name the same. */
static int check_same_lock_file(sdm_store *s) {
  const int64_t range = (int64_t)1 << 62;
  sdm_fs *fs = s->env.fs;
  sdm_file_info info = {0};
  if (!fs->directory) return 0;
  int rc = fs->open(fs, s->env.root, SDM_OPEN_DIRECTORY | SDM_OPEN_LOCKS, &s->directory_lock);
  if (rc == 0) rc = fs->info(s->lock_file, &info);
  if (rc < 0) return rc;
  int64_t byte = 1 + (int64_t)(info.inode % (uint64_t)(range - 1));
  rc = fs->lock(s->directory_lock, byte, SDM_LOCK_SHARED, false);
  if (rc == 0) rc = fs->probe_lock(s->directory_lock, 0, byte);
  if (rc == 0) rc = fs->probe_lock(s->directory_lock, byte + 1, range - byte);
  return rc > 0 ? replaced_while_open(s, SDM_LOCK_NAME) : rc;
}

static int map_control(sdm_store *s, bool alone, sdm_file_info *info) {
  sdm_fs *fs = s->env.fs;
  sdm_file *f;
  void *map = NULL;
  int flags = SDM_OPEN_WRITE | (alone ? SDM_OPEN_CREATE : 0);
  int rc = sdm_fs_open_in(fs, s->env.root, SDM_STORE_CONTROL_NAME, flags, &f);
  if (rc == SDM_NOT_FOUND && !alone) return replaced_while_open(s, SDM_STORE_CONTROL_NAME);
  if (rc < 0) return rc;
  if (alone) rc = fs->allocate(f, 0, CONTROL_BYTES); /* A restored copy may be sparse. */
  if (rc == 0 && alone) rc = sdm_disk_convert_cow(f, CONTROL_BYTES);
  if (rc == 0) rc = fs->info(f, info);
  if (rc == 0 && info->size < CONTROL_BYTES) rc = replaced_while_open(s, SDM_STORE_CONTROL_NAME);
  if (rc == 0) rc = fs->map(f, CONTROL_BYTES, true, &map);
  fs->close(f);
  s->control = map;
  return rc;
}

/* The number is random, so that no page of an earlier incarnation passes for one of this. */
static int begin_incarnation(sdm_store *s, uint64_t inode) {
  sdm_store_control *c = s->control;
  uint64_t incarnation;
  int rc = sdm_random(&incarnation, sizeof incarnation);
  if (rc == 0) rc = s->env.fs->boot_id(s->env.fs, s->env.boot_id);
  if (rc < 0) return rc;
  /* An emulator shares the boot, but its pages are as useless as after a power failure. */
  bool is_foreign = sdm_layout_is_foreign(&c->checkpoint_lock);
  s->rebooted = is_foreign || memcmp(c->boot_id, s->env.boot_id, SDM_BOOT_ID) != 0;
  bool has_schedule = c->version >= 3 && c->version <= VERSION && !is_foreign;
  int64_t retained_ms = c->retained_ms, compacted_ms = c->compacted_ms;
  memset((void *)c, 0, sizeof *c);
  c->retained_ms = has_schedule ? retained_ms : 0;
  c->compacted_ms = has_schedule ? compacted_ms : 0;
  sdm_layout_declare(&c->checkpoint_lock);
  c->version = VERSION;
  c->size = CONTROL_BYTES;
  memcpy(c->boot_id, s->env.boot_id, SDM_BOOT_ID);
  c->incarnation = c->end_marker = incarnation | 1;
  c->file_inode = inode;
  atomic_store(&c->topics_generation, 1);
  memcpy(c->magic, MAGIC, sizeof MAGIC);
  return 0;
}

static int in_use_by_other_version(const char *root) {
  return sdm_fail(SDM_LOCKED,
                  "%s is in use by a process with another version of Sediment; to upgrade, stop "
                  "every process that has the store open, then start them again (nginx needs a "
                  "restart, not a reload; see docs/upgrading.md)",
                  root);
}

int sdm_membership_check_version(sdm_fs *fs, const char *root) {
  uint32_t version = sdm_live_page_version(fs, root);
  return version == 0 || version == VERSION ? 0 : in_use_by_other_version(root);
}

static int join_incarnation(sdm_store *s, uint64_t inode) {
  const sdm_store_control *c = s->control;
  bool recognized = memcmp(c->magic, MAGIC, sizeof MAGIC) == 0;
  if (recognized && c->version != VERSION) return in_use_by_other_version(s->env.root);
  if (recognized && sdm_layout_is_foreign(&c->checkpoint_lock)) {
    return sdm_fail(SDM_LOCKED,
                    "%s is in use by a process of another CPU architecture; close the store there "
                    "first",
                    s->env.root);
  }
  if (!recognized || c->file_inode != inode || c->end_marker != c->incarnation) {
    return replaced_while_open(s, SDM_STORE_CONTROL_NAME);
  }
  /* A live writer proves that this is the same boot, whatever id this container is shown. */
  memcpy(s->env.boot_id, c->boot_id, SDM_BOOT_ID);
  return 0;
}

int sdm_membership_join(sdm_store *s, bool *alone) {
  sdm_fs *fs = s->env.fs;
  sdm_file_info page = {0};
  int rc = lock_out_brokers(s);
  if (rc == 0) rc = sdm_fs_open_in(fs, s->env.root, SDM_LOCK_NAME, LOCK_FILE, &s->lock_file);
  if (rc == 0) rc = check_same_lock_file(s);
  if (rc == 0) rc = fs->lock(s->lock_file, SDM_BYTE_GATE, SDM_LOCK_EXCLUSIVE, true);
  if (rc < 0) return rc;
  rc = fs->lock(s->lock_file, SDM_BYTE_ALIVE, SDM_LOCK_EXCLUSIVE, false);
  if (rc < 0 && rc != SDM_LOCKED) return rc;
  *alone = rc == 0;
  rc = map_control(s, *alone, &page);
  if (rc == 0) rc = *alone ? begin_incarnation(s, page.inode) : join_incarnation(s, page.inode);
  if (rc == 0) rc = fs->lock(s->lock_file, SDM_BYTE_ALIVE, SDM_LOCK_SHARED, true);
  if (rc != 0) return rc;
  s->env.lock_file = s->lock_file;
  s->env.checkpoint_lock = &s->control->checkpoint_lock;
  s->env.changes = &s->control->changes;
  s->env.incarnation = s->control->incarnation;
  return sdm_lock_owner_new(s->lock_file, &s->env.owner);
}

int sdm_membership_check(const sdm_store *s) {
  if (!s->control || s->control->end_marker == s->env.incarnation) return 0;
  return sdm_control_corrupted(s->env.root);
}

static void close_lock_files(sdm_store *s) {
  sdm_file **files[] = {&s->lock_file, &s->directory_lock, &s->broker_lock_file, &s->old_mark};
  for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
    if (*files[i]) s->env.fs->close(*files[i]);
    *files[i] = NULL;
  }
}

/* A holder of a shared mutex may need store->lock, so it is not held while waiting. */
static sdm_log *log_before(sdm_store *s, size_t *index) {
  sdm_mutex_lock(&s->lock);
  if (*index > s->log_count) *index = s->log_count;
  sdm_log *l = *index > 0 ? sdm_log_ref(s->logs[--*index].log) : NULL;
  sdm_mutex_unlock(&s->lock);
  return l;
}

void sdm_membership_leave(sdm_store *s) {
  sdm_lock_owner *owner = s->env.owner;
  size_t index = SIZE_MAX;
  if (!owner) return;
  sdm_lock_owner_revoke(owner);
  sdm_shared_mutex_drain(&s->control->topics_lock, owner);
  sdm_shared_mutex_drain(&s->control->checkpoint_lock, owner);
  sdm_journal_page *journal = s->env.journal_page;
  if (journal) sdm_shared_mutex_drain(&journal->syncing, owner);
  if (journal) sdm_shared_mutex_drain(&journal->lock, owner);
  sdm_journal_close_files(&s->env);
  for (sdm_log *l; (l = log_before(s, &index)) != NULL; sdm_log_unref(l)) {
    sdm_shared_mutex_drain(sdm_control_condition_lock(l->control), owner);
    sdm_shared_mutex_drain(&l->control->maintenance, owner);
    sdm_shared_mutex_drain(&l->control->syncing, owner);
    sdm_shared_mutex_drain(&l->control->metadata, owner);
    sdm_shared_mutex_drain(&l->control->lock, owner);
  }
  close_lock_files(s);
}

void sdm_membership_free(sdm_store *s) {
  if (s->env.owner && s->fork_count == sdm_fork_count()) sdm_lock_owner_revoke(s->env.owner);
  sdm_lock_owner_unref(s->env.owner);
  if (s->control) s->env.fs->unmap(s->env.fs, s->control, CONTROL_BYTES);
  close_lock_files(s);
}
