/* Whether the tier's bucket keeps deleted objects. A marker file in the store tells the processes
** that make no requests. */
#ifndef SDM_TIER_VERSIONING_H
#define SDM_TIER_VERSIONING_H

#include "catalog/store.h"

/* Saves what this process's requests have shown. The next round repeats a failed attempt. */
void sdm_tier_save_versioning(sdm_store *s);
bool sdm_tier_is_versioned(sdm_store *s);

#endif
