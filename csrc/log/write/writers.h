/* The processes that append to a partition. Only the last of them marks it as shut down cleanly,
** because that syncs under the partition's lock and makes the next append sync too. A process that
** is missing from the list loses nothing but that time. */
#ifndef SDM_LOG_WRITE_WRITERS_H
#define SDM_LOG_WRITE_WRITERS_H

#include "log/log.h"

void sdm_writers_add(sdm_log *l);

static inline void sdm_writers_join(sdm_log *l) {
  if (!atomic_load_explicit(&l->has_appended, memory_order_relaxed)) sdm_writers_add(l);
}

/* Returns whether another live process remains. Of two that leave at once, at most one sees the
** other. */
bool sdm_writers_leave(sdm_log *l);

#endif
