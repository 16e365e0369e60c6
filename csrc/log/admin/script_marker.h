/* The marker file of a partition in which a policy script has deleted a key or a segment. A mirror
** needs it to tell those deletions from a loss, because their tombstones are purged. */
#ifndef SDM_LOG_ADMIN_SCRIPT_MARKER_H
#define SDM_LOG_ADMIN_SCRIPT_MARKER_H

#include "log/log.h"

#define SDM_SCRIPT_MARKER "sediment.script-deleted"

/* Returns 1 if the partition has it, 0, or a failure. */
int sdm_script_marker_exists(const sdm_log *l);

/* Call it before a script's deletion. The file is durable when it returns 0. */
int sdm_script_marker_save(const sdm_log *l);

#endif
