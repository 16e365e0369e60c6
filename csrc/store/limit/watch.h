/* Applies size limits between the retention checks, which are minutes apart: retention.bytes after
** each roll of a derived segment size, and store.max.bytes as the store grows. The background
** thread reads the control pages for that, so writers do nothing for it. */
#ifndef SDM_STORE_LIMIT_WATCH_H
#define SDM_STORE_LIMIT_WATCH_H

#include "catalog/store.h"

typedef struct sdm_limit_watch {
  int64_t limit;      /* store.max.bytes at the last step */
  int64_t appended;   /* the bytes appended to all partitions when the store was last measured */
  int64_t allowance;  /* how many more may be appended until it is measured again */
  int64_t busy_until; /* by the monotonic clock */
} sdm_limit_watch;    /* zeroed at first */

void sdm_limit_watch_step(sdm_limit_watch *w, sdm_store *s);

/* The parts of a step, for a writer without background work. The first applies the retention of a
** partition with a derived segment.bytes, and the second does so if that has rolled. */
void sdm_limit_retain(sdm_store *s, sdm_log *l, const sdm_log_config *cfg, int64_t now);
bool sdm_limit_retain_if_rolled(sdm_store *s, sdm_log *l);

/* Enforces store.max.bytes, after the compactions that are due. */
void sdm_limit_keep(sdm_store *s, int64_t now);

/* The longest wait for the next step. It is short while limits are being reached. */
int64_t sdm_limit_watch_pause_ms(const sdm_limit_watch *w);

#endif
