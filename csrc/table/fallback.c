#include "table/fallback.h"

#include <string.h>

#include "base/mem.h"
#include "catalog/membership.h"
#include "os/thread.h"
#include "table/clean_mark.h"
#include "table/rewrite.h"

static const char PREVIOUS[] = ".previous", DURABLE[] = ".saved";

struct sdm_table_copy {
  sdm_fs *fs;
  char *root, *path, *next_path;
  uint8_t boot_id[SDM_BOOT_ID];
  sdm_file *lock;
  sdm_table_file *file;
  uint64_t source; /* the seed of the file that is being copied */
  bool is_complete;
};

static int open_complete(sdm_table *t, const char *suffix, sdm_table_file **out) {
  char *path = sdm_format("%s%s", t->path, suffix);
  if (!path) return sdm_no_memory();
  int rc = sdm_table_file_open(t->store->env.fs, path, &t->identity, false, out);
  if (rc == 0 && !(*out)->state.ready) {
    sdm_table_file_unref(*out);
    *out = NULL;
    rc = sdm_fail(SDM_NOT_FOUND, "%s is incomplete", path);
  }
  sdm_free(path);
  return rc;
}

int sdm_table_open_copy(sdm_table *t, sdm_table_file **out) {
  return open_complete(t, DURABLE, out);
}

int sdm_table_attach_any(sdm_table *t) {
  sdm_failure why = {0};
  int rc = sdm_table_attach(t);
  if (t->view) return 0;
  sdm_failure_note(&why, rc < 0 ? rc : sdm_fail(SDM_NOT_FOUND, "%s is incomplete", t->path));
  if (open_complete(t, PREVIOUS, &t->view) == 0 || sdm_table_open_copy(t, &t->view) == 0) return 0;
  return sdm_failure_tell(&why);
}

/* The flag comes first, as in every replacement. A failure only leaves the older durable copy. */
void sdm_table_keep_previous(sdm_table *t) {
  sdm_fs *fs = t->store->env.fs;
  char *path = t->file->state.ready ? sdm_format("%s%s", t->path, PREVIOUS) : NULL;
  if (!path) return;
  atomic_store(&t->file->page->retired, 1);
  fs->rename(fs, t->path, path);
  sdm_free(path);
}

void sdm_table_drop_previous(sdm_table *t) {
  sdm_fs *fs = t->store->env.fs;
  char *path = sdm_format("%s%s", t->path, PREVIOUS);
  if (path) fs->unlink(fs, path);
  sdm_free(path);
}

static void free_copy(sdm_table_copy *c) {
  if (c->file) c->fs->unlink(c->fs, c->next_path);
  sdm_table_file_unref(c->file);
  if (c->lock) c->fs->close(c->lock);
  sdm_fs_unref(c->fs);
  sdm_free(c->root);
  sdm_free(c->path);
  sdm_free(c->next_path);
  sdm_free(c);
}

int sdm_table_copy_begin(sdm_table *t, sdm_table_copy **out) {
  sdm_table_copy *c = sdm_calloc(1, sizeof *c);
  if (!c) return sdm_no_memory();
  c->fs = sdm_fs_ref(t->store->env.fs);
  c->root = sdm_strdup(t->store->env.root);
  c->path = sdm_format("%s%s", t->path, DURABLE);
  c->next_path = sdm_format("%s%s", t->next_path, DURABLE);
  memcpy(c->boot_id, t->identity.boot_id, sizeof c->boot_id);
  char *lock = sdm_format("%s.lock", t->path);
  int rc = lock && c->root && c->path && c->next_path ? 0 : sdm_no_memory();
  if (rc == 0) {
    rc = c->fs->open(c->fs, lock, SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_LOCKS, &c->lock);
  }
  if (rc == 0) rc = c->fs->lock(c->lock, 0, SDM_LOCK_EXCLUSIVE, false);
  sdm_free(lock);
  if (rc == 0) *out = c;
  if (rc != 0) free_copy(c);
  return rc;
}

static int start_over(sdm_table_copy *c, const sdm_table_file *from) {
  sdm_table_header h = from->header;
  sdm_table_choose_size(&from->state, 0, &h);
  sdm_table_file_unref(c->file);
  c->file = NULL;
  int rc = sdm_table_file_create(c->fs, c->next_path, &h, &c->file);
  if (rc != 0) return rc;
  c->source = from->header.seed;
  if (from->state.tree.order != SDM_TABLE_UNORDERED) c->file->state.tree.order = SDM_TABLE_ORDERED;
  return sdm_table_commit(c->file);
}

int sdm_table_copy_step(sdm_table *t, void *copy) {
  sdm_table_copy *c = copy;
  if (!t->file->state.ready || c->is_complete) return SDM_TABLE_DONE;
  int rc = c->file && c->source == t->file->header.seed ? 0 : start_over(c, t->file);
  if (rc == 0) rc = sdm_table_rewrite_step(t->file, c->file);
  if (rc == SDM_TABLE_NO_ROOM) c->source = 0; /* The table has outgrown it. */
  c->is_complete = rc == 1;
  return rc < 0 ? rc : c->is_complete ? SDM_TABLE_DONE : SDM_TABLE_MORE;
}

/* After a failure the older copy remains, which is how the caller learns of it. */
static void *install(void *copy) {
  sdm_table_copy *c = copy;
  atomic_store(&c->file->page->retired, 1);
  int rc = sdm_table_mark_clean(c->file, c->boot_id);
  if (rc == 0) rc = c->fs->rename(c->fs, c->next_path, c->path);
  if (rc == 0) c->fs->sync_dir(c->fs, c->root, NULL);
  free_copy(c);
  return NULL;
}

void sdm_table_copy_end(sdm_table_copy *c, int64_t wait_ms) {
  sdm_thread thread;
  if (!c) return;
  if (!c->is_complete) {
    free_copy(c);
  } else if (sdm_thread_start(&thread, install, c) == 0) {
    sdm_thread_join_within(&thread, wait_ms);
  } else {
    install(c);
  }
}
