#include "store/observer.h"

#include "base/assert.h"
#include "base/clock.h"
#include "catalog/membership.h"
#include "os/stamp.h"

enum { PAGE_BYTES = 4096 };

/* For each state: the longest sleep, and the shortest time between two updates of the state. */
static const struct {
  int64_t sleep_ms, refresh_ms;
} INTERVALS[] = {
    [SDM_OBSERVER_LISTENING] = {.sleep_ms = 1000, .refresh_ms = 500},
    [SDM_OBSERVER_DETACHED] = {.sleep_ms = 400, .refresh_ms = 20},
    [SDM_OBSERVER_UNINFORMED] = {.sleep_ms = 20, .refresh_ms = 20},
};

/* The sleep while writers may not have noticed a new lock, and so may not announce yet. */
enum { UNNOTICED_SLEEP_MS = 2 };

/* ---- the two files ---- */

/* Returns 0 if the store has no such file. */
static uint64_t inode_of(const sdm_observer *o, const char *name) {
  sdm_file_info info;
  return sdm_fs_info_in(o->env->fs, o->env->root, name, &info) == 0 ? info.inode : 0;
}

static void unmap_page(sdm_observer *o) {
  if (o->page) o->env->fs->unmap(o->env->fs, o->page, PAGE_BYTES);
  o->page = NULL;
}

/* Maps the root page anew, or leaves o->page NULL. A page of an earlier format will do, since the
** next writer initializes it in place. */
static void map_page(sdm_observer *o) {
  sdm_fs *fs = o->env->fs;
  sdm_file *f;
  sdm_file_info info;
  void *map;
  unmap_page(o);
  if (sdm_fs_open_in(fs, o->env->root, SDM_STORE_CONTROL_NAME, SDM_OPEN_READ, &f) < 0) return;
  bool is_complete = fs->info(f, &info) == 0 && info.size >= PAGE_BYTES;
  if (is_complete && fs->map(f, PAGE_BYTES, false, &map) == 0) {
    o->page = map;
    o->page_inode = info.inode;
  }
  fs->close(f);
}

static void release_lock(sdm_observer *o) {
  if (o->lock_file) o->env->fs->close(o->lock_file);
  o->lock_file = NULL;
}

/* Locks SDM_BYTE_OBSERVERS anew, or leaves o->lock_file NULL. */
static void take_lock(sdm_observer *o) {
  sdm_fs *fs = o->env->fs;
  sdm_file *f;
  sdm_file_info info;
  release_lock(o);
  if (sdm_fs_open_in(fs, o->env->root, SDM_LOCK_NAME, SDM_OPEN_LOCKS, &f) < 0) return;
  if (fs->info(f, &info) < 0 || fs->lock(f, SDM_BYTE_OBSERVERS, SDM_LOCK_SHARED, false) < 0) {
    fs->close(f);
    return;
  }
  o->lock_file = f;
  o->lock_inode = info.inode;
  o->noticed_by_ms = sdm_monotonic_ms() + 2 * (int64_t)SDM_PROBE_MS;
}

/* ---- the state ---- */

/* Whether the store has a writer of any release, or a Kafka broker; all of them lock this file. If
** that cannot be determined, it assumes one. */
static bool has_writer(const sdm_observer *o) {
  int mode = sdm_fs_probe_lock_in(o->env->fs, o->env->root, ".lock", 0);
  return mode != SDM_NOT_FOUND && mode != SDM_LOCK_NONE;
}

/* Whether the store has a writer that uses the page as this release does. */
static bool has_announcing_writer(const sdm_observer *o) {
  if (o->page->version != SDM_STORE_PAGE_VERSION) return false;
  return o->env->fs->probe_lock(o->lock_file, SDM_BYTE_ALIVE, 1) == SDM_LOCK_SHARED;
}

static sdm_observer_state find_state(const sdm_observer *o) {
  bool is_attached = o->page && o->lock_file;
  if (is_attached && has_announcing_writer(o)) return SDM_OBSERVER_LISTENING;
  if (has_writer(o)) return SDM_OBSERVER_UNINFORMED;
  return is_attached ? SDM_OBSERVER_LISTENING : SDM_OBSERVER_DETACHED;
}

static void update(sdm_observer *o) {
  if (!o->page || o->page_inode != inode_of(o, SDM_STORE_CONTROL_NAME)) map_page(o);
  if (!o->lock_file || o->lock_inode != inode_of(o, SDM_LOCK_NAME)) take_lock(o);
  o->state = find_state(o);
  o->refreshed_ms = sdm_monotonic_ms();
  SDM_ASSERT(o->state != SDM_OBSERVER_LISTENING || (o->page && o->lock_file));
}

void sdm_observer_open(sdm_observer *o, sdm_env *env) {
  *o = (sdm_observer){.env = env};
  update(o);
}

void sdm_observer_close(sdm_observer *o) {
  unmap_page(o);
  release_lock(o);
  o->state = SDM_OBSERVER_DETACHED;
}

void sdm_observer_refresh(sdm_observer *o) {
  if (sdm_monotonic_ms() - o->refreshed_ms >= INTERVALS[o->state].refresh_ms) update(o);
}

int64_t sdm_observer_sleep_ms(const sdm_observer *o) {
  bool is_unnoticed = o->state != SDM_OBSERVER_UNINFORMED && sdm_monotonic_ms() < o->noticed_by_ms;
  return is_unnoticed ? UNNOTICED_SLEEP_MS : INTERVALS[o->state].sleep_ms;
}

/* ---- changes ---- */

uint64_t sdm_observer_generation(const sdm_observer *o) {
  if (o->state != SDM_OBSERVER_LISTENING) {
    return sdm_file_stamp(o->env->fs, o->env->root, SDM_TOPICS_NAME);
  }
  /* The count restarts with each incarnation. The page's end_marker differs for each, and outlasts
  ** its writers, so the sum changes even then. */
  return o->page->end_marker + atomic_load(&o->page->topics_generation);
}

uint64_t sdm_observer_activity(const sdm_observer *o) {
  if (o->state == SDM_OBSERVER_UNINFORMED) { /* Each poll has to assume a change. */
    return (uint64_t)(sdm_monotonic_ms() / INTERVALS[o->state].sleep_ms);
  }
  /* A writer that announces nothing may have come and gone, which replaces this file. */
  uint64_t shutdown = sdm_file_stamp(o->env->fs, o->env->root, SDM_CLEAN_SHUTDOWN_NAME);
  uint64_t announcements = o->page ? atomic_load(&o->page->changes.count) : 0;
  /* After a wake-up, writers announce nothing for a moment, and the observer pauses that long. So
  ** the end of a pause counts as a change. */
  return shutdown + announcements + o->covered_wake_ups;
}

/* Returns a number that changes whenever a writer wakes one of the channels. */
static uint64_t digest_wake_ups(const sdm_observer *o, uint32_t channels) {
  if (!o->page) return 0;
  uint64_t sum = 0;
  for (unsigned i = 0; i < SDM_CHANNELS; i++) {
    if (channels >> i & 1) sum += atomic_load(&o->page->changes.woken_us[i]);
  }
  return sum;
}

bool sdm_observer_must_pause(const sdm_observer *o, uint32_t channels) {
  return digest_wake_ups(o, channels) != o->covered_wake_ups;
}

void sdm_observer_begin_pause(sdm_observer *o, uint32_t channels) {
  o->pausing_wake_ups = digest_wake_ups(o, channels);
}

void sdm_observer_end_pause(sdm_observer *o) { o->covered_wake_ups = o->pausing_wake_ups; }
