/* Announces changes of partitions on one futex in the store's root page, so that one thread can
** wait for any number of them (store/watch.h). Topics are hashed to 32 channels, which are the bits
** of the futex's bitset, so a busy topic rarely wakes the watchers of another.
**
** A watcher sets its channels in `asleep`, then SDM_AWAITED_WATCHER in each partition's page, and
** then checks the partitions. A writer publishes, then clears the two in the opposite order, and
** makes the system call only if both were set. */
#ifndef SDM_LOG_CHANGES_H
#define SDM_LOG_CHANGES_H

#include <stdatomic.h>
#include <stdint.h>

enum { SDM_CHANNELS = 32 };
#define SDM_ALL_CHANNELS UINT32_MAX

typedef struct sdm_changes {
  _Atomic uint32_t count;  /* the futex */
  _Atomic uint32_t asleep; /* channels on which a watcher sleeps */
} sdm_changes;

/* The bits of a partition's `awaited`. */
enum { SDM_AWAITED_READER = 1, SDM_AWAITED_WATCHER = 2 };

unsigned sdm_channel_of(const char *topic);

/* Wakes the watchers of these channels unconditionally. */
void sdm_changes_wake(sdm_changes *changes, uint32_t channels);

#endif
