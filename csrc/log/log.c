/* Life of a partition's log, and what it remembers of its topic. */
#include "log/log.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "log/transactions.h"

sdm_log *sdm_log_ref(sdm_log *l) {
  atomic_fetch_add_explicit(&l->refs, 1, memory_order_relaxed);
  return l;
}

void sdm_log_unref(sdm_log *l) {
  if (!l || atomic_fetch_sub_explicit(&l->refs, 1, memory_order_acq_rel) != 1) return;
  sdm_log_cold(l);
  for (size_t i = 0; i < l->count; i++) sdm_segment_unref(l->segments[i]);
  sdm_free(l->segments);
  sdm_segment_unref(l->active);
  sdm_transactions_unref(l->transactions);
  sdm_control_unmap(l->fs, l->control_file, l->control);
  sdm_lock_owner_unref(l->owner);
  sdm_remote_unref(l->remote);
  sdm_fs_unref(l->pinned);
  sdm_mutex_destroy(&l->lock);
  sdm_mutex_destroy(&l->sync_lock);
  sdm_free(l->dir);
  sdm_free(l);
}

sdm_log *sdm_log_new(sdm_fs *fs, const char *dir, const char *topic, int32_t partition) {
  sdm_log *l = sdm_calloc(1, sizeof *l);
  char *copy = sdm_strdup(dir);
  if (!l || !copy) {
    sdm_free(l);
    sdm_free(copy);
    return NULL;
  }
  atomic_init(&l->refs, 1);
  l->fs = fs;
  l->dir = copy;
  l->partition = partition;
  l->fork_count = sdm_fork_count();
  snprintf(l->topic, sizeof l->topic, "%s", topic);
  l->channel = sdm_channel_of(l->topic);
  sdm_mutex_init_ranked(&l->lock, SDM_RANK_LOG);
  sdm_mutex_init_ranked(&l->sync_lock, SDM_RANK_SYNC);
  return l;
}

int sdm_log_in_place(const sdm_log *l) {
  sdm_file_info there;
  int rc = sdm_fs_info_in(l->fs, l->dir, SDM_CONTROL_NAME, &there);
  return rc == 0 ? there.inode == l->control_inode : rc == SDM_NOT_FOUND ? 0 : rc;
}

char *sdm_log_root(const sdm_log *l) {
  char *root = sdm_strdup(l->dir);
  if (root) *strrchr(root, '/') = 0; /* The path is absolute. */
  return root;
}

void sdm_log_set_config(sdm_log *l, const sdm_log_config *cfg) {
  sdm_mutex_lock(&l->lock);
  l->config = *cfg;
  l->config_version++;
  l->tiered = cfg->remote_enable;
  sdm_mutex_unlock(&l->lock);
}

void sdm_log_get_config(sdm_log *l, sdm_log_config *out) {
  sdm_mutex_lock(&l->lock);
  *out = l->config;
  sdm_mutex_unlock(&l->lock);
}

int64_t sdm_log_start(sdm_log *l) {
  return l->control ? atomic_load_explicit(&l->control->log_start, memory_order_acquire) : l->bare_start;
}

void sdm_log_unlock(sdm_log *l) { sdm_shared_mutex_unlock(&l->control->lock); }

void sdm_transactions_unref(sdm_transactions *t) {
  if (!t || atomic_fetch_sub_explicit(&t->refs, 1, memory_order_acq_rel) != 1) return;
  sdm_producers_free(&t->producers);
  sdm_free(t->aborted);
  sdm_free(t->uncertain);
  sdm_free(t);
}

/* ---- descriptors ---- */

/* Which logs of this process have files of their active segments open, the one used last in front. Those of closed segments are open only while they are read; these
** stay open, and a process with more partitions than descriptors closes those that it has not used for longest. They are opened again when they are needed.
**
** A log's links are guarded by `lock`, which is the last that anybody takes but for that of a segment.
*/
static sdm_mutex lock = SDM_MUTEX_INIT;
static sdm_log *first, *last;
static size_t count;

static void take_out(sdm_log *l) {
  if (l->warmer) l->warmer->colder = l->colder;
  else first = l->colder;
  if (l->colder) l->colder->warmer = l->warmer;
  else last = l->warmer;
  l->warmer = l->colder = NULL;
  l->warm = false;
  count--;
}

static void put_in_front(sdm_log *l) {
  l->colder = first;
  if (first) first->warmer = l;
  else last = l;
  first = l;
  l->warm = true;
  count++;
}

/* A reference, unless its last one is just going. */
static bool still_used(sdm_log *l) {
  int refs = atomic_load(&l->refs);
  while (refs > 0 && !atomic_compare_exchange_weak(&l->refs, &refs, refs + 1)) {}
  return refs > 0;
}

static sdm_log *too_many(const sdm_log *but) {
  enum { FILES = 4 };                      /* of a segment */
  if (count <= sdm_descriptors() / 2 / FILES) return NULL;
  sdm_log *l = last;
  if (l == but || !still_used(l)) return NULL;
  take_out(l);
  return l;
}

/* Who writes holds control->lock; who reads, a reference on the segment. One that is in use stays as it is, and is noted again when it is used next. */
static void close_active(sdm_log *l) {
  bool died;
  if (l->writable && sdm_ranked_try(&l->control->lock, SDM_RANK_CONTROL, l->owner, &died) != 1) return;
  if (l->writable && died) atomic_store(&l->control->unfinished, 1);
  sdm_mutex_lock(&l->lock);
  if (l->active) sdm_segment_rest(l->active);
  sdm_mutex_unlock(&l->lock);
  if (l->writable) sdm_log_unlock(l);
}

void sdm_log_warm(sdm_log *l) {
  if (l->fork_count != sdm_fork_count()) return;
  sdm_mutex_lock(&lock);
  if (l->warm) take_out(l);
  put_in_front(l);
  sdm_log *cold = too_many(l);
  sdm_mutex_unlock(&lock);
  if (!cold) return;
  close_active(cold);
  sdm_log_unref(cold);
}

void sdm_log_cold(sdm_log *l) {
  if (l->fork_count != sdm_fork_count()) return;
  sdm_mutex_lock(&lock);
  if (l->warm) take_out(l);
  sdm_mutex_unlock(&lock);
}

void sdm_log_warm_none(void) {
  sdm_mutex_init(&lock);
  first = last = NULL;
  count = 0;
}
