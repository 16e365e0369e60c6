#include "log/write/flush_waiters.h"

#include "log/log.h"

enum { BITS = 32 };

/* The bits of the offsets in [from, to). */
static uint32_t bits_of(int64_t from, int64_t to) {
  if (to - from >= BITS) return UINT32_MAX;
  uint64_t run = (((uint64_t)1 << (to - from)) - 1) << (uint64_t)from % BITS;
  return (uint32_t)(run | run >> BITS);
}

void sdm_flush_waiters_sleep(sdm_control *c, int64_t end, int timeout_ms) {
  uint32_t seen = atomic_load(&c->synced);
  atomic_store(&c->sync_awaited, SDM_AWAITED_READER);
  if (atomic_load(&c->durable_end) >= end || sdm_shared_mutex_is_free(&c->syncing)) return;
  sdm_futex_wait_bits((uint32_t *)&c->synced, seen, bits_of(end - 1, end), timeout_ms);
}

void sdm_flush_waiters_wake(sdm_control *c, int64_t from, int64_t to) {
  if (atomic_load(&c->sync_awaited) == 0) return;
  /* After a failure, every waiter must check the partition again. */
  if (to <= from || atomic_load(&c->log_end) <= to) {
    sdm_log_wake(&c->synced, &c->sync_awaited);
    return;
  }
  atomic_fetch_add(&c->synced, 1);
  sdm_futex_wake_bits((uint32_t *)&c->synced, bits_of(from, to));
  if (sdm_shared_mutex_is_free(&c->syncing)) sdm_futex_wake_one((uint32_t *)&c->synced);
}
