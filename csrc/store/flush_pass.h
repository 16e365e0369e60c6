/* The background's pass over the partitions whose flush.ms is due. Syncing a thousand of them takes
** seconds, so a pass runs in slices, and the leader does its other work between them. */
#ifndef SDM_STORE_FLUSH_PASS_H
#define SDM_STORE_FLUSH_PASS_H

#include "catalog/store.h"

/* Zero-initialized, no pass is running. */
typedef struct sdm_flush_pass {
  sdm_log **logs; /* References to the partitions that had unsynced records when it began. */
  size_t count, next;
} sdm_flush_pass;

/* Ends the previous pass, if any. Without memory, the new one is empty. */
void sdm_flush_pass_begin(sdm_flush_pass *pass, sdm_store *s);

/* Runs one slice, and ends the pass after its last partition. */
void sdm_flush_pass_step(sdm_flush_pass *pass, sdm_store *s);

bool sdm_flush_pass_is_running(const sdm_flush_pass *pass);
void sdm_flush_pass_end(sdm_flush_pass *pass);

#endif
