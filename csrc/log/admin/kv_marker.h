/* The marker file of a kv, in the directory of its partition 0. While it exists, a policy script
** may delete no segment in any partition of the topic, unless the topic's own retention does. It is
** deleted together with the topic. */
#ifndef SDM_LOG_ADMIN_KV_MARKER_H
#define SDM_LOG_ADMIN_KV_MARKER_H

#include "log/log.h"

#define SDM_KV_MARKER "sediment.kv"

/* Returns 1 if the topic has it, 0, or a failure. */
int sdm_kv_marker_exists(const sdm_env *env, const char *topic);

/* It is durable once the directory is synced. */
int sdm_kv_marker_create(sdm_fs *fs, const char *dir);

/* A marker that outlives a failure or a crash only protects the topic, and its error names it. */
void sdm_kv_marker_remove(const sdm_env *env, const char *topic);

/* Call it when a script returns "delete" for a segment. SDM_POLICY: the log belongs to a kv. */
int sdm_kv_marker_check_deletion(const sdm_log *l, const char *script, int64_t base_offset);

#endif
