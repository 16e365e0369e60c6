/* The segment list as it stands, for refresh.c. Other callers use log.h. */
#ifndef SDM_LOG_SEGMENT_LIST_H
#define SDM_LOG_SEGMENT_LIST_H

#include "log/log.h"

int sdm_log_reload(sdm_log *l, int64_t active_base);

/* For a writable log whose lock another process holds. Returns 1 if the list is now good for
** reading, and 0 if it must wait for the lock after all. */
int sdm_log_reload_unlocked(sdm_log *l);

int sdm_log_refs_between(sdm_log *l, int64_t from, int64_t below, sdm_segment ***out,
                         size_t *count);
ptrdiff_t sdm_segments_floor(sdm_segment *const *segments, size_t count, int64_t offset);

#endif
