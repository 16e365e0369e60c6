/* Opens a partition's log. */
#ifndef SDM_LOG_OPEN_OPEN_H
#define SDM_LOG_OPEN_OPEN_H

#include "log/log.h"

/* Opens a partition of a store, recovering it if this incarnation has not yet. Its folder must
** be there. */
int sdm_log_open(sdm_env *env, const char *topic, int32_t partition, const sdm_log_config *cfg,
                 int64_t now, sdm_log **out);

/* From now on this process counts as having every partition open, so no other process recreates a
** lost control page. Returns false if the lock is not available at the moment. */
bool sdm_log_claim_all(sdm_env *env);

/* Like sdm_log_open_bare, on any disk. */
int sdm_bare_open_on(sdm_fs *fs, const char *dir, sdm_log **out);

/* The same in a store that outlives the log, whose cache of checkpoint files it uses. */
int sdm_bare_open_in(sdm_env *store, const char *dir, sdm_log **out);

#endif
