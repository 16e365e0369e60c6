/* The order in which a thread may wait for locks. Builds with assertions enforce it. */
#ifndef SDM_OS_LOCK_ORDER_H
#define SDM_OS_LOCK_ORDER_H

#include <stdbool.h>

#include "base/assert.h"

typedef enum sdm_lock_rank {
  SDM_RANK_NONE, /* not tracked */
  SDM_RANK_REGISTRY,
  SDM_RANK_TABLE,
  SDM_RANK_TOPICS,
  SDM_RANK_STORE,
  SDM_RANK_MAINTENANCE,
  SDM_RANK_SYNCING,
  SDM_RANK_JOURNAL,
  SDM_RANK_SYNC,
  SDM_RANK_CONTROL,
  SDM_RANK_METADATA,
  SDM_RANK_CHECKPOINT,
  SDM_RANK_LOG,
  SDM_RANK_SEGMENT
} sdm_lock_rank;

/* These track the calling thread's locks. Call them only if SDM_ASSERTING. */
bool sdm_lock_order_allows(sdm_lock_rank rank);
bool sdm_lock_is_held(const void *lock);
void sdm_lock_acquired(const void *lock, sdm_lock_rank rank);
void sdm_lock_released(const void *lock);

/* Ignores the locks held now, for a simulator that opens another store inside a file operation. */
int sdm_lock_order_suspend(void);
void sdm_lock_order_resume(int token);

#endif
