/* How a process joins and leaves the writers of a store: lock files and the root control page. */
#ifndef SDM_CATALOG_MEMBERSHIP_H
#define SDM_CATALOG_MEMBERSHIP_H

#include "catalog/store.h"

/* The page's version keeps writers of different formats apart. Format 1 began at version 2. */
enum { SDM_STORE_PAGE_VERSION = SDM_FORMAT_VERSION + 1 };

/* On success the caller holds SDM_BYTE_GATE. If *alone, it has begun a new incarnation. */
int sdm_membership_join(sdm_store *s, bool *alone);

/* Returns SDM_CORRUPT if the root control page was truncated or overwritten while in use. */
int sdm_membership_check(const sdm_store *s);

/* Waits for threads that hold shared mutexes, then releases all locks. The page stays mapped. */
void sdm_membership_leave(sdm_store *s);
void sdm_membership_free(sdm_store *s);

#endif
