#include "store/observer.h"

#include "base/clock.h"
#include "catalog/membership.h"
#include "os/stamp.h"

enum { PAGE_BYTES = 4096 };
enum { REFRESH_MS = 1000, NO_PAGE_POLL_MS = 400, POLL_MS = 20, UNNOTICED_POLL_MS = 2 };

static uint64_t inode_of(const sdm_observer *o, const char *name) {
  sdm_file_info info;
  return sdm_fs_info_in(o->env->fs, o->env->root, name, &info) == 0 ? info.inode : 0;
}

static void unmap_page(sdm_observer *o) {
  if (o->page) o->env->fs->unmap(o->env->fs, o->page, PAGE_BYTES);
  o->page = NULL;
  o->page_inode = 0;
}

static void unlock(sdm_observer *o) {
  if (o->lock_file) o->env->fs->close(o->lock_file);
  o->lock_file = NULL;
}

/* A page of an earlier format will do, since the next writer initializes it in place. */
static void map_page(sdm_observer *o) {
  sdm_fs *fs = o->env->fs;
  sdm_file *f;
  sdm_file_info info;
  void *map;
  unmap_page(o);
  if (sdm_fs_open_in(fs, o->env->root, SDM_STORE_CONTROL_NAME, SDM_OPEN_READ, &f) < 0) return;
  if (fs->info(f, &info) == 0 && info.size >= PAGE_BYTES &&
      fs->map(f, PAGE_BYTES, false, &map) == 0) {
    o->page = map;
    o->page_inode = info.inode;
  }
  fs->close(f);
}

static void lock(sdm_observer *o) {
  sdm_fs *fs = o->env->fs;
  sdm_file *f;
  sdm_file_info info;
  unlock(o);
  if (sdm_fs_open_in(fs, o->env->root, SDM_LOCK_NAME, SDM_OPEN_LOCKS, &f) < 0) return;
  if (fs->info(f, &info) < 0 || fs->lock(f, SDM_BYTE_OBSERVERS, SDM_LOCK_SHARED, false) < 0) {
    fs->close(f);
    return;
  }
  o->lock_file = f;
  o->lock_inode = info.inode;
  o->unnoticed_until_ms = sdm_monotonic_ms() + 2 * (int64_t)SDM_PROBE_MS;
}

/* Writers of every release, and Kafka brokers, lock this file. If in doubt, there is one. */
static bool has_writer(const sdm_observer *o) {
  int rc = sdm_fs_probe_lock_in(o->env->fs, o->env->root, ".lock", 0);
  return rc != SDM_NOT_FOUND && rc != SDM_LOCK_NONE;
}

static bool is_announced(const sdm_observer *o) {
  return o->page && o->lock_file && o->page->version == SDM_STORE_PAGE_VERSION &&
         o->env->fs->probe_lock(o->lock_file, SDM_BYTE_ALIVE, 1) == SDM_LOCK_SHARED;
}

static void attach(sdm_observer *o) {
  if (!o->page || o->page_inode != inode_of(o, SDM_STORE_CONTROL_NAME)) map_page(o);
  if (!o->lock_file || o->lock_inode != inode_of(o, SDM_LOCK_NAME)) lock(o);
  o->unannounced = !is_announced(o) && has_writer(o);
  o->checked_ms = sdm_monotonic_ms();
}

void sdm_observer_open(sdm_observer *o, sdm_env *env) {
  *o = (sdm_observer){.env = env};
  attach(o);
}

void sdm_observer_close(sdm_observer *o) {
  unmap_page(o);
  unlock(o);
}

static bool polls(const sdm_observer *o) { return o->unannounced || !o->page || !o->lock_file; }

void sdm_observer_refresh(sdm_observer *o) {
  if (sdm_monotonic_ms() - o->checked_ms >= (polls(o) ? POLL_MS : REFRESH_MS / 2)) attach(o);
}

uint64_t sdm_observer_generation(const sdm_observer *o) {
  if (polls(o)) return sdm_file_stamp(o->env->fs, o->env->root, SDM_TOPICS_NAME);
  /* Unlike the incarnation, the end marker still identifies writers that have left. */
  return o->page->end_marker + atomic_load(&o->page->topics_generation);
}

uint64_t sdm_observer_activity(const sdm_observer *o) {
  if (o->unannounced) return (uint64_t)(sdm_monotonic_ms() / POLL_MS);
  /* The marker reveals a writer that announces nothing and has already left. */
  uint64_t marker = sdm_file_stamp(o->env->fs, o->env->root, SDM_CLEAN_SHUTDOWN_NAME);
  return marker + o->paused + (o->page ? atomic_load(&o->page->changes.count) : 0);
}

static uint64_t wake_ups(const sdm_observer *o, uint32_t channels) {
  uint64_t sum = 0;
  for (unsigned i = 0; o->page && i < SDM_CHANNELS; i++) {
    if (channels >> i & 1) sum += atomic_load(&o->page->changes.woken_us[i]);
  }
  return sum;
}

bool sdm_observer_must_pause(const sdm_observer *o, uint32_t channels) {
  return wake_ups(o, channels) != o->paused;
}

void sdm_observer_begin_pause(sdm_observer *o, uint32_t channels) {
  o->pausing = wake_ups(o, channels);
}

void sdm_observer_end_pause(sdm_observer *o) { o->paused = o->pausing; }

int64_t sdm_observer_sleep_ms(const sdm_observer *o) {
  if (o->unannounced) return POLL_MS;
  if (sdm_monotonic_ms() < o->unnoticed_until_ms) return UNNOTICED_POLL_MS;
  return polls(o) ? NO_PAGE_POLL_MS : REFRESH_MS;
}
