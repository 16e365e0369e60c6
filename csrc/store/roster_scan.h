/* A read-only view of the group membership files (roster.h). It creates no file and does not take
** a group's lock, so an observer and the members never block each other.
*/
#ifndef SDM_STORE_ROSTER_SCAN_H
#define SDM_STORE_ROSTER_SCAN_H

#include "store/roster.h"

/* Appends the text of every intact file to `out`, each preceded by its size (sdm_get64). */
int sdm_roster_scan(sdm_store *s, sdm_buf *out);

/* Returns how many of the slots `first` to `last` of a group are held, or an error code. */
int sdm_roster_probe(sdm_store *s, const void *group, size_t size, int first, int last);

#endif
