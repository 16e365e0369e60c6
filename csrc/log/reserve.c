#include "log/reserve.h"

#include <string.h>

#include "format/checkpoint.h"
#include "log/journal/page.h"
#include "os/disk.h"

enum { BLOCK = 4096, STEP = SDM_RESERVE_STEP };

static int open_reserve(sdm_env *env, sdm_file **out) {
  int flags = SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_LOCKS;
  return sdm_fs_open_in(env->fs, env->root, SDM_RESERVE_NAME, flags, out);
}

static int64_t size_of(sdm_env *env, const char *name) {
  sdm_file_info info;
  return sdm_fs_info_in(env->fs, env->root, name, &info) == 0 ? info.size : 0;
}

/* A journal is freed only after the append buffers of all its partitions are written. */
static int64_t journal_share(sdm_env *env) {
  enum { SLOTS_MAX = 64 };
  const sdm_journal_page *page = atomic_load(&env->journal_page);
  int64_t slots = page && page->end >= SDM_RESERVE_JOURNAL_BYTES ? page->slot_count : 0;
  return slots < 2 ? 0 : (slots < SLOTS_MAX ? slots : SLOTS_MAX) * STEP;
}

/* Deleting replaces files that grow with the number of topics and partitions. */
static int64_t half_size(sdm_env *env) {
  int64_t files = size_of(env, "sediment.topics") + size_of(env, SDM_RECOVERY_CHECKPOINT);
  return sdm_disk_working_space(env->fs, env->root) + files / STEP * STEP + journal_share(env);
}

/* A simulated disk, or one without a size such as ramfs, is full only when a call says so. */
static int64_t free_bytes(sdm_env *env) {
  int64_t bytes = 0, total = 0;
  bool known = env->fs->directory && sdm_disk_space(env->fs, env->root, &bytes, &total) == 0;
  return known && total > 0 ? bytes : INT32_MAX;
}

static bool is_tight(sdm_env *env) {
  return free_bytes(env) < 2 * sdm_disk_working_space(env->fs, env->root);
}

/* A copy of the file may be sparse, compressed or one large extent, so it starts again. */
static int grow(sdm_file *f, int64_t target) {
  sdm_file_info info;
  int rc = f->fs->info(f, &info);
  if (rc < 0) return rc;
  bool copied = info.unallocated > 0 || sdm_disk_is_cow(f);
  int64_t size = copied ? 0 : info.size;
  if (size != info.size) rc = f->fs->truncate(f, 0);
  for (int64_t step = STEP; rc == 0 && size < target;) {
    if (step > target - size) step = target - size;
    rc = f->fs->allocate(f, size, size + step);
    if (rc == 0) size += step;
    if (rc != SDM_DISK_FULL || step <= BLOCK) continue;
    step = step / 4 > BLOCK ? step / 4 / BLOCK * BLOCK : BLOCK;
    rc = 0;
  }
  return rc;
}

/* Borrowers hold a shared lock, so this returns SDM_LOCKED during a loan. */
static int restore(sdm_env *env, int64_t target) {
  sdm_file *f;
  int rc = open_reserve(env, &f);
  if (rc < 0) return rc;
  rc = env->fs->lock(f, 0, SDM_LOCK_EXCLUSIVE, false);
  if (rc == 0) rc = grow(f, target);
  env->fs->close(f);
  return rc;
}

bool sdm_reserve_keep(sdm_env *env) {
  int rc = restore(env, 2 * half_size(env));
  bool full = rc == SDM_DISK_FULL || is_tight(env);
  atomic_store(&env->reserve_used, full);
  return rc == 0;
}

static int shrink(sdm_file *f, int64_t size) {
  int rc = f->fs->truncate(f, size);
  if (rc == 0) sdm_disk_await_freed(f);
  return rc;
}

bool sdm_reserve_give_up(sdm_env *env) {
  sdm_file *f;
  sdm_file_info info;
  int64_t half = half_size(env);
  if (open_reserve(env, &f) < 0) return false;
  int rc = env->fs->info(f, &info);
  if (rc == 0 && info.size > half) rc = shrink(f, half);
  env->fs->close(f);
  atomic_store(&env->reserve_used, true);
  return rc == 0;
}

/* The wait for the lock is bounded, because its holder may be suspended. */
static int release_all(sdm_file *f) {
  enum { TRIES = 30 };
  for (int i = 0; i < TRIES && f->fs->lock(f, 0, SDM_LOCK_SHARED, false) == SDM_LOCKED; i++) {
    sdm_log_pause(i);
  }
  return shrink(f, 0);
}

bool sdm_reserve_borrow(sdm_env *env, int rc, sdm_file **loan) {
  if (sdm_reserve_note(env, rc) != SDM_DISK_FULL) return false;
  sdm_failure why = {0};
  sdm_failure_note(&why, rc);
  if (open_reserve(env, loan) == 0) {
    if (release_all(*loan) == 0) return true;
    env->fs->close(*loan);
  }
  sdm_failure_tell(&why);
  return false;
}

int sdm_reserve_repay(sdm_env *env, sdm_file *loan, int rc) {
  sdm_failure why = {0};
  sdm_failure_note(&why, rc);
  env->fs->close(loan);
  restore(env, 2 * half_size(env));
  return rc < 0 ? sdm_failure_tell(&why) : rc;
}

/* A file in a partition's directory is new, so it needs its space for good. */
int sdm_reserve_replace(sdm_env *env, const char *dir, const char *name, const void *bytes,
                        size_t size) {
  sdm_file *loan;
  int rc = sdm_fs_replace(env->fs, dir, name, bytes, size);
  if (rc != SDM_DISK_FULL) return rc;
  if (strcmp(dir, env->root) != 0) {
    return sdm_reserve_give_up(env) ? sdm_fs_replace(env->fs, dir, name, bytes, size) : rc;
  }
  if (!sdm_reserve_borrow(env, rc, &loan)) return rc;
  return sdm_reserve_repay(env, loan, sdm_fs_replace(env->fs, dir, name, bytes, size));
}

int sdm_reserve_protect(sdm_env *env) {
  if (!sdm_reserve_is_used(env)) return 0;
  int64_t half = half_size(env);
  if (free_bytes(env) >= 4 * half) {
    sdm_reserve_keep(env);
    return 0;
  }
  if (restore(env, half) != SDM_LOCKED) return 0;
  return sdm_fail(SDM_DISK_FULL, "the disk of %s is full; its reserve is in use", env->root);
}

int sdm_reserve_note(sdm_env *env, int rc) {
  if (rc == SDM_DISK_FULL) atomic_store(&env->reserve_used, true);
  return rc;
}

bool sdm_reserve_is_used(const sdm_env *env) {
  return atomic_load_explicit(&env->reserve_used, memory_order_relaxed);
}

bool sdm_reserve_disk_is_full(sdm_env *env) {
  if (!sdm_reserve_is_used(env) && is_tight(env)) atomic_store(&env->reserve_used, true);
  return sdm_reserve_is_used(env);
}

bool sdm_reserve_is_still_full(sdm_env *env) {
  if (sdm_reserve_disk_is_full(env)) sdm_reserve_keep(env);
  return sdm_reserve_is_used(env);
}

/* During a loan, ext4 may count the released blocks as root's and not as free. */
int64_t sdm_reserve_room(sdm_env *env) {
  int64_t found = size_of(env, SDM_RESERVE_NAME) + free_bytes(env), whole = 2 * half_size(env);
  return found > whole ? found : whole;
}
