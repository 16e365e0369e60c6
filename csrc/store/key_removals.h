/* The key removals of a whole topic (log/key_removals.h). */
#ifndef SDM_STORE_KEY_REMOVALS_H
#define SDM_STORE_KEY_REMOVALS_H

#include "catalog/store.h"

/* Returns the sum of the partitions' counts, or a failure. */
int64_t sdm_topic_key_removals(sdm_topic *t, int64_t now);

#endif
