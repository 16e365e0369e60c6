/* Counts the purges that the purge floor cannot announce.
**
** A reader that begins under a purge floor has missed nothing up to it, provided that no tombstone
** below the floor still has an older record of its key. A policy script breaks that condition. It
** can keep a key at offset 0 and its tombstone at 11, while the tombstone at 13 is purged. A reader
** then begins under the floor 13, reads the key, and pauses at offset 3. When the script gives up
** the key, the tombstone at 11 is purged late, and the floor does not rise.
**
** So a reader saves the count of late purges along with the floor. It may have missed a deletion if
** one that was counted since has removed a tombstone at or after its position. */
#ifndef SDM_LOG_LATE_PURGES_H
#define SDM_LOG_LATE_PURGES_H

#include "format/state_file.h"
#include "log/log.h"

/* These need no lock. The offsets cover at least the purges that the count includes. */
sdm_late_purges sdm_late_purges_load(sdm_control *c);
sdm_late_purges sdm_log_late_purges(sdm_log *l);

/* Call it under control->metadata, or during recovery. */
void sdm_late_purges_store(sdm_control *c, sdm_late_purges late);

/* Returns `late` with one more purge, whose tombstones are before the offset `end`. */
sdm_late_purges sdm_late_purges_add(sdm_late_purges late, int64_t end);

/* Returns an offset after all tombstones that were purged late since the count was `seen`, or 0. */
int64_t sdm_late_purges_end_since(sdm_late_purges late, int64_t seen);

#endif
