#include "log/changes.h"

#include <string.h>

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

/* The change must be visible before `awaited` is read. */
void sdm_log_tell_news(sdm_log *l) {
  sdm_control *c = l->control;
  atomic_thread_fence(memory_order_seq_cst);
  uint32_t awaited = atomic_load_explicit(&c->awaited, memory_order_relaxed);
  if (awaited == 0) return;
  sdm_changes *changes = l->env->changes;
  if (changes && (awaited & SDM_AWAITED_WATCHER)) {
    uint32_t channel = (uint32_t)1 << sdm_channel_of(l->topic);
    atomic_fetch_and(&c->awaited, ~(uint32_t)SDM_AWAITED_WATCHER);
    if (atomic_load(&changes->asleep) & channel) sdm_changes_wake(changes, channel);
  }
  if (awaited & SDM_AWAITED_READER) sdm_log_wake(&c->news, &c->awaited);
}
