/* A read-only store's view of the root page, on which writers announce changes (log/changes.h). */
#ifndef SDM_STORE_OBSERVER_H
#define SDM_STORE_OBSERVER_H

#include "catalog/store.h"

typedef struct sdm_observer {
  sdm_env *env;
  sdm_store_control *page; /* mapped read-only; NULL if there is none */
  sdm_file *lock_file;     /* NULL unless it holds SDM_BYTE_OBSERVERS */
  uint64_t page_inode, lock_inode;
  int64_t checked_ms;         /* monotonic, as the next field */
  int64_t unnoticed_until_ms; /* writers may not have probed the lock before then */
  bool unannounced;           /* there is a writer that announces nothing */
  uint64_t pausing, paused;   /* digests of the wake-ups before the current and the last pause */
} sdm_observer;

void sdm_observer_open(sdm_observer *o, sdm_env *env);
void sdm_observer_close(sdm_observer *o);

/* Follows files that have appeared or were replaced. It may unmap the page. */
void sdm_observer_refresh(sdm_observer *o);

/* Changes when the list of topics does. */
uint64_t sdm_observer_generation(const sdm_observer *o);

/* Changes when any partition may have. For partitions that have no control page to compare. */
uint64_t sdm_observer_activity(const sdm_observer *o);

/* After they have woken a channel, writers skip wake-ups for SDM_QUIET_US. The caller then has to
** pause for that long and check the partitions again before it may sleep. */
bool sdm_observer_must_pause(const sdm_observer *o, uint32_t channels);
void sdm_observer_begin_pause(sdm_observer *o, uint32_t channels);
void sdm_observer_end_pause(sdm_observer *o);

/* How long the caller may sleep before it has to check the partitions itself. */
int64_t sdm_observer_sleep_ms(const sdm_observer *o);

#endif
