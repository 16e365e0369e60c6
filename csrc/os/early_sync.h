/* Syncs a file on a second thread while it is still being written, so that the final sync has
** little left to do. Starting the writeback is not enough, since a disk may only cache the data. */
#ifndef SDM_OS_EARLY_SYNC_H
#define SDM_OS_EARLY_SYNC_H

#include <stdatomic.h>

#include "os/fs.h"
#include "os/thread.h"

typedef struct sdm_early_sync {
  sdm_file *file; /* NULL unless a thread was started */
  sdm_thread thread;
  atomic_bool finished;
  sdm_failure failure;
} sdm_early_sync; /* A zeroed one is idle. */

/* Does nothing while a sync is in flight. Returns the error of the previous one, or 0. */
int sdm_early_sync_start(sdm_early_sync *s, sdm_file *f);

/* Call it before the final sync, because the kernel reports a write error only once. */
int sdm_early_sync_wait(sdm_early_sync *s);

#endif
