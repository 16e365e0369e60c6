#include "log/changes.h"

#include <string.h>

#include "base/clock.h"
#include "base/xxh.h"
#include "log/log.h"

unsigned sdm_channel_of(const char *topic) {
  return (unsigned)(sdm_hash64(topic, strlen(topic)) % SDM_CHANNELS);
}

void sdm_changes_wake(sdm_changes *changes, uint32_t channels) {
  atomic_fetch_and(&changes->asleep, ~channels);
  atomic_fetch_add(&changes->count, 1);
  sdm_futex_wake_bits((uint32_t *)&changes->count, channels);
}

void sdm_log_wake(_Atomic uint32_t *word, _Atomic uint32_t *awaited) {
  atomic_fetch_and(awaited, ~(uint32_t)SDM_AWAITED_READER);
  atomic_fetch_add(word, 1);
  sdm_futex_wake_all((uint32_t *)word);
}

/* The difference is unsigned, because writers may be in different time namespaces. */
static bool observers_are_due(_Atomic uint64_t *woken_us) {
  uint64_t last = atomic_load(woken_us), now = (uint64_t)(sdm_monotonic_seconds() * 1e6);
  return now - last >= SDM_QUIET_US && atomic_compare_exchange_strong(woken_us, &last, now);
}

static void wake_channel(sdm_log *l, uint32_t awaited) {
  sdm_changes *changes = l->env->changes;
  uint32_t bit = (uint32_t)1 << l->channel;
  bool due = (awaited & SDM_AWAITED_OBSERVER) && observers_are_due(&changes->woken_us[l->channel]);
  if (awaited & SDM_AWAITED_WATCHER) {
    atomic_fetch_and(&l->control->awaited, ~(uint32_t)SDM_AWAITED_WATCHER);
    due = due || (atomic_load(&changes->asleep) & bit);
  }
  if (!due) return;
  atomic_store_explicit(&changes->partition, (uint32_t)l->partition, memory_order_relaxed);
  sdm_changes_wake(changes, bit);
}

/* The records must be visible before `awaited` is read. */
void sdm_log_tell_news(sdm_log *l) {
  sdm_control *c = l->control;
  atomic_thread_fence(memory_order_seq_cst);
  uint32_t awaited = atomic_load_explicit(&c->awaited, memory_order_relaxed);
  if (awaited > SDM_AWAITED_READER && l->env->changes) wake_channel(l, awaited);
  if (awaited & SDM_AWAITED_READER) sdm_log_wake(&c->news, &c->awaited);
}

void sdm_log_announce_bounds(sdm_log *l) {
  if (l->env->changes) sdm_changes_wake(l->env->changes, (uint32_t)1 << l->channel);
}

/* One probe serves all the partitions of a store. A simulated disk has no observers. */
static bool has_observers(sdm_env *env, uint64_t period) {
  if (atomic_load(&env->assumes_observers)) return true;
  if (!env->lock_file || !env->fs->directory) return false;
  uint64_t known = atomic_load(&env->observers);
  if (known >> 1 == period) return known & 1;
  bool found = env->lock_file->fs->probe_lock(env->lock_file, SDM_BYTE_OBSERVERS, 1) != 0;
  atomic_store(&env->observers, period << 1 | found);
  return found;
}

void sdm_log_probe_observers_now(sdm_log *l, uint64_t period) {
  _Atomic uint32_t *awaited = &l->control->awaited;
  bool found = has_observers(l->env, period), marked = *awaited & SDM_AWAITED_OBSERVER;
  if (found && !marked) atomic_fetch_or(awaited, SDM_AWAITED_OBSERVER);
  if (!found && marked) atomic_fetch_and(awaited, ~(uint32_t)SDM_AWAITED_OBSERVER);
  /* Not remembering an assumption lets it override the probes of other writers. */
  if (!atomic_load(&l->env->assumes_observers)) atomic_store(&l->probed_period, period);
}
