#include "store/run_file.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "log/journal/parts.h"
#include "base/xxh.h"
#include "log/reserve.h"
#include "os/thread.h"
#include "store/topic.h"

#define PREFIX "sediment.run-"
#define NEXT ".next"
enum { NAME_SIZE = sizeof PREFIX - 1 + 32 };

/* A run holds both bytes of the lock file. Cleanup takes only the second, so that a run that starts
** at that moment waits instead of failing. Backups share a third. */
enum { BYTE_RUN, BYTE_FILES, BYTE_BACKUP };

struct sdm_run_file {
  sdm_store *store;
  sdm_file *lock;
  char name[NAME_SIZE + sizeof NEXT];
};

struct sdm_run_hold {
  sdm_file *lock;
  sdm_run_hold *next;
};

static void set_name(sdm_run_file *f, const void *name, size_t size) {
  struct sdm_hash128 h = sdm_hash128(name, size);
  snprintf(f->name, sizeof f->name, PREFIX "%016llx%016llx", (unsigned long long)h.hi,
           (unsigned long long)h.lo);
}

/* Returns what follows the checkpoint's name, or NULL if the file belongs to no checkpoint. */
static const char *suffix_of(const char *file) {
  bool ours = strncmp(file, PREFIX, strlen(PREFIX)) == 0 && strlen(file) >= NAME_SIZE;
  return ours ? file + NAME_SIZE : NULL;
}

static bool is_checkpoint(const char *suffix) {
  return suffix && (!*suffix || strcmp(suffix, NEXT) == 0);
}

void sdm_run_file_select(sdm_run_file *f, bool proposal) {
  snprintf(f->name + NAME_SIZE, sizeof NEXT, "%s", proposal ? NEXT : "");
}

/* XFS needs free space even to create an empty file, and the run may be what frees the disk. */
static int open_lock_file(sdm_env *env, const char *name, sdm_file **out) {
  sdm_file *loan;
  int flags = SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_LOCKS;
  int rc = sdm_fs_open_in(env->fs, env->root, name, flags, out);
  if (!sdm_reserve_borrow(env, rc, &loan)) return rc;
  return sdm_reserve_repay(env, loan, sdm_fs_open_in(env->fs, env->root, name, flags, out));
}

static int take_lock(sdm_run_file *f, int byte) {
  char name[NAME_SIZE + sizeof ".lock"];
  sdm_env *env = &f->store->env;
  snprintf(name, sizeof name, "%.*s.lock", (int)NAME_SIZE, f->name);
  int rc = open_lock_file(env, name, &f->lock);
  if (rc == 0) rc = env->fs->lock(f->lock, byte, SDM_LOCK_EXCLUSIVE, false);
  if (rc != SDM_LOCKED) return rc;
  return sdm_fail(SDM_BUSY,
                  "checkpoint %s/%s is busy: a running script is using it; stop that run first",
                  env->root, f->name);
}

int sdm_run_file_open(sdm_store *s, const void *name, size_t size, sdm_run_file **out) {
  int rc = sdm_store_check_writable(s);
  if (rc < 0) return rc;
  sdm_run_file *f = sdm_calloc(1, sizeof *f);
  if (!f) return sdm_no_memory();
  f->store = sdm_store_ref(s);
  set_name(f, name, size);
  rc = take_lock(f, BYTE_RUN);
  if (rc == 0) rc = s->env.fs->lock(f->lock, BYTE_FILES, SDM_LOCK_EXCLUSIVE, true);
  if (rc != 0) sdm_run_file_close(f);
  if (rc == 0) *out = f;
  return rc;
}

int sdm_run_file_is_locked(sdm_store *s, const void *name, size_t size) {
  sdm_run_file f;
  char lock_name[NAME_SIZE + sizeof ".lock"];
  int rc = sdm_store_check(s);
  if (rc < 0) return rc;
  set_name(&f, name, size);
  snprintf(lock_name, sizeof lock_name, "%.*s.lock", (int)NAME_SIZE, f.name);
  rc = sdm_fs_probe_lock_in(s->env.fs, s->env.root, lock_name, BYTE_RUN);
  if (rc == SDM_NOT_FOUND) return 0;
  return rc < 0 ? rc : rc == SDM_LOCK_EXCLUSIVE;
}

int sdm_run_file_inspect(sdm_store *s, const char *file, sdm_run_file **out) {
  const char *suffix = suffix_of(file);
  if (!is_checkpoint(suffix)) return sdm_fail(SDM_NOT_FOUND, "%s is not a checkpoint", file);
  sdm_run_file *f = sdm_calloc(1, sizeof *f);
  if (!f) return sdm_no_memory();
  f->store = sdm_store_ref(s);
  memcpy(f->name, file, NAME_SIZE);
  sdm_run_file_select(f, *suffix != 0);
  *out = f;
  return 0;
}

int sdm_run_file_lock(sdm_run_file *f) {
  int rc = sdm_store_check_writable(f->store);
  return rc < 0 || f->lock ? rc : take_lock(f, BYTE_FILES);
}

void sdm_run_file_close(sdm_run_file *f) {
  if (!f) return;
  if (f->lock) f->lock->fs->close(f->lock);
  if (f->store->fork_count == sdm_fork_count()) sdm_store_unref(f->store);
  sdm_free(f);
}

static int read_file(const sdm_store *s, const char *name, bool header_only, sdm_buf *out) {
  sdm_fs *fs = s->env.fs;
  sdm_file *file;
  sdm_file_info info = {0};
  uint8_t fixed[SDM_RUN_FIXED];
  size_t size = SIZE_MAX, got = 0;
  int rc = sdm_fs_open_in(fs, s->env.root, name, SDM_OPEN_READ, &file);
  if (rc < 0) return rc;
  rc = fs->info(file, &info);
  if (rc == 0 && header_only) rc = fs->read(file, fixed, sizeof fixed, 0, &got);
  if (rc == 0 && header_only) rc = sdm_run_header_size(fixed, got, &size);
  if (size > (size_t)info.size) size = (size_t)info.size;
  sdm_buf_clear(out);
  if (rc == 0) rc = sdm_buf_reserve(out, size + 1);
  if (rc == 0) rc = fs->read(file, out->data, size, 0, &out->size);
  fs->close(file);
  return rc;
}

int sdm_run_file_read(sdm_run_file *f, sdm_buf *bytes, sdm_run_graphs *graphs) {
  int rc = sdm_store_check(f->store);
  if (rc == 0) rc = read_file(f->store, f->name, false, bytes);
  if (rc < 0) return rc;
  rc = sdm_run_check(bytes->data, bytes->size, graphs);
  return rc < 0 ? sdm_fail_within(rc, "%s/%s: ", f->store->env.root, f->name) : 0;
}

static int flush_logs(sdm_store *s, int64_t now) {
  sdm_log **logs;
  size_t count;
  int rc = sdm_store_log_refs(s, &logs, &count);
  if (rc < 0) return rc;
  for (size_t i = 0; rc >= 0 && i < count; i++) {
    sdm_control *c = logs[i]->control;
    if (atomic_load(&c->durable_end) >= atomic_load(&c->log_end) && sdm_parts_of(c)->pending == 0)
      continue;
    rc = sdm_log_flush(logs[i], now, &(int64_t){0});
    if (rc == SDM_UNKNOWN_TOPIC) rc = 0;
  }
  sdm_logs_unref(logs, count);
  return rc < 0 ? rc : 0;
}

int sdm_run_file_write(sdm_run_file *f, const sdm_buf *bytes, int64_t now) {
  const sdm_env *env = &f->store->env;
  int rc = sdm_store_check(f->store);
  if (rc == 0) rc = flush_logs(f->store, now);
  return rc < 0 ? rc : sdm_fs_replace(env->fs, env->root, f->name, bytes->data, bytes->size);
}

int sdm_run_file_promote(sdm_run_file *f) {
  const sdm_env *env = &f->store->env;
  sdm_run_file_select(f, false);
  char *from = sdm_format("%s/%s" NEXT, env->root, f->name);
  char *to = sdm_format("%s/%s", env->root, f->name);
  int rc = from && to ? env->fs->rename(env->fs, from, to) : sdm_no_memory();
  sdm_free(from);
  sdm_free(to);
  return rc < 0 ? rc : env->fs->sync_dir(env->fs, env->root, NULL);
}

/* It only probes the lock, so that a suspended run cannot block a backup. */
int sdm_run_file_await_backups(sdm_run_file *f) {
  if (!f->lock) return 0;
  int rc;
  while ((rc = f->lock->fs->probe_lock(f->lock, BYTE_BACKUP, 1)) > SDM_LOCK_NONE) sdm_sleep(0.01);
  return rc;
}

/* Selects the checkpoints to remove: all, or the obsolete ones, or none. */
typedef struct selection {
  bool all, obsolete;
  int64_t now;
} selection;

enum { INPUT_OVERTAKEN = 1, INPUT_INCOMPLETE = 2 };

/* The next run may be weeks away, so a log that retention can shorten counts as incomplete. */
static bool is_complete(sdm_log *log, const sdm_log_bounds *bounds) {
  sdm_log_config cfg;
  sdm_log_get_config(log, &cfg);
  bool expires = (cfg.cleanup_policy & SDM_POLICY_DELETE) &&
                 (cfg.retention_ms >= 0 || cfg.retention_bytes >= 0);
  return bounds->log_start_offset == 0 && !expires && !cfg.policy_script[0];
}

/* Returns the input's INPUT_ flags. */
static int input_state(sdm_store *s, const sdm_run_input *input, int64_t now) {
  sdm_topic_entry topic = {.state = SDM_TOPIC_DELETED};
  sdm_log *log;
  sdm_log_bounds bounds;
  int rc = sdm_store_refresh(s);
  if (rc < 0) return rc;
  sdm_mutex_lock(&s->lock);
  const sdm_topic_entry *listed = sdm_topics_find_id(&s->topics, &input->topic_id);
  if (listed) topic = *listed;
  sdm_mutex_unlock(&s->lock);
  if (topic.state != SDM_TOPIC_LIVE) return INPUT_INCOMPLETE;
  if (input->partition < 0 || input->partition >= topic.partitions) return INPUT_INCOMPLETE;
  rc = sdm_store_log(s, &topic, input->partition, now, &log);
  if (rc < 0) return rc;
  rc = sdm_log_get_bounds(log, &bounds);
  if (rc >= 0 && !is_complete(log, &bounds))
    rc = INPUT_INCOMPLETE;
  else if (rc >= 0)
    rc = bounds.purge_floor >= input->checked ? INPUT_OVERTAKEN : 0;
  sdm_log_unref(log);
  return rc;
}

static int is_selected(sdm_store *s, const char *name, const selection *which) {
  if (which->all) return sdm_fs_has(s->env.fs, s->env.root, name);
  if (!which->obsolete) return 0;
  sdm_buf header = SDM_BUF_INIT;
  size_t count = 0;
  int rc = read_file(s, name, true, &header);
  if (rc == 0) rc = sdm_run_header_check(header.data, header.size, &count);
  int states = 0;
  for (size_t i = 0; rc >= 0 && i < count && !(states & INPUT_INCOMPLETE); i++) {
    sdm_run_input input = sdm_run_input_at(header.data, i);
    rc = input_state(s, &input, which->now);
    if (rc > 0) states |= rc;
  }
  sdm_buf_free(&header);
  if (rc == SDM_NOT_FOUND || rc == SDM_UNKNOWN_TOPIC || rc == SDM_CORRUPT) return 0;
  return rc < 0 ? rc : states == INPUT_OVERTAKEN;
}

static int unlink_durably(const sdm_env *env, const char *name) {
  int rc = sdm_fs_unlink_in(env->fs, env->root, name);
  if (rc == 0) rc = env->fs->sync_dir(env->fs, env->root, NULL);
  return rc < 0 ? rc : 1;
}

int sdm_run_file_unlink(sdm_run_file *f) { return unlink_durably(&f->store->env, f->name); }

static int remove_if_selected(sdm_store *s, const char *name, const selection *which) {
  sdm_run_file f = {.store = s};
  memcpy(f.name, name, NAME_SIZE);
  int rc = is_selected(s, name, which);
  if (rc <= 0) return rc;
  rc = take_lock(&f, BYTE_FILES);
  if (rc == 0) rc = is_selected(s, name, which); /* A run may have replaced it meanwhile. */
  if (rc == 1) rc = unlink_durably(&s->env, name);
  if (f.lock) f.lock->fs->close(f.lock);
  return rc;
}

static int remove_selected(sdm_store *s, const selection *which) {
  sdm_names names = {0};
  sdm_failure first = {0};
  int removed = 0;
  sdm_failure_note(&first, s->env.fs->list(s->env.fs, s->env.root, &names));
  for (size_t i = 0; i < names.count; i++) {
    const char *suffix = suffix_of(names.items[i]);
    bool unfinished = suffix && (strcmp(suffix, ".tmp") == 0 || strcmp(suffix, NEXT ".tmp") == 0);
    if (!unfinished && !is_checkpoint(suffix)) continue;
    int rc = remove_if_selected(s, names.items[i], unfinished ? &(selection){.all = true} : which);
    if (rc != SDM_BUSY && rc != SDM_UNSUPPORTED) sdm_failure_note(&first, rc);
    removed += rc == 1 && !*suffix;
  }
  sdm_names_clear(&names);
  return first.code < 0 ? sdm_failure_tell(&first) : removed;
}

int sdm_run_file_remove(sdm_store *s, const void *name, size_t size) {
  sdm_run_file f;
  set_name(&f, name, size);
  int rc = sdm_store_check_writable(s);
  int removed = 0;
  for (int proposal = 0; rc >= 0 && proposal <= 1; proposal++) {
    sdm_run_file_select(&f, proposal);
    rc = remove_if_selected(s, f.name, &(selection){.all = true});
    removed |= rc == 1;
  }
  return rc < 0 ? rc : removed;
}

int sdm_run_files_remove_unfinished(sdm_store *s) {
  int rc = sdm_store_check_writable(s);
  return rc < 0 ? rc : remove_selected(s, &(selection){0});
}

int sdm_run_files_remove_obsolete(sdm_store *s, int64_t now) {
  return remove_selected(s, &(selection){.obsolete = true, .now = now});
}

static int copy_files(sdm_store *s, sdm_fs *fs, const char *to, const char *wanted) {
  sdm_names names = {0};
  sdm_buf bytes = SDM_BUF_INIT;
  int rc = s->env.fs->list(s->env.fs, s->env.root, &names);
  for (size_t i = 0; rc == 0 && i < names.count; i++) {
    const char *suffix = suffix_of(names.items[i]);
    if (!suffix || strcmp(suffix, wanted) != 0) continue;
    int read = read_file(s, names.items[i], false, &bytes);
    if (read == SDM_NOT_FOUND) continue;
    rc = read < 0 ? read : sdm_fs_replace(fs, to, names.items[i], bytes.data, bytes.size);
  }
  sdm_buf_free(&bytes);
  sdm_names_clear(&names);
  return rc;
}

/* Proposals come first, since one may be promoted meanwhile. */
int sdm_run_files_back_up(sdm_store *s, sdm_fs *fs, const char *to) {
  int rc = copy_files(s, fs, to, NEXT);
  return rc < 0 ? rc : copy_files(s, fs, to, "");
}

static int hold_one(const sdm_env *env, const char *name, sdm_run_hold **list) {
  sdm_run_hold *hold = sdm_calloc(1, sizeof *hold);
  if (!hold) return sdm_no_memory();
  hold->next = *list;
  *list = hold;
  int rc = sdm_fs_open_in(env->fs, env->root, name, SDM_OPEN_READ | SDM_OPEN_LOCKS, &hold->lock);
  if (rc < 0) {
    hold->lock = NULL;
    return rc == SDM_NOT_FOUND ? 0 : rc;
  }
  return env->fs->lock(hold->lock, BYTE_BACKUP, SDM_LOCK_SHARED, true);
}

int sdm_run_files_hold(sdm_store *s, sdm_run_hold **out) {
  sdm_names names = {0};
  *out = NULL;
  int rc = s->env.fs->list(s->env.fs, s->env.root, &names);
  for (size_t i = 0; rc == 0 && i < names.count; i++) {
    const char *suffix = suffix_of(names.items[i]);
    if (suffix && strcmp(suffix, ".lock") == 0) rc = hold_one(&s->env, names.items[i], out);
  }
  sdm_names_clear(&names);
  return rc;
}

void sdm_run_files_release(sdm_run_hold *hold) {
  while (hold) {
    sdm_run_hold *next = hold->next;
    if (hold->lock) hold->lock->fs->close(hold->lock);
    sdm_free(hold);
    hold = next;
  }
}
