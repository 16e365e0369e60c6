/* Maintenance steps on demand, without their usual delays. */
#ifndef SDM_INSPECT_PURGE_H
#define SDM_INSPECT_PURGE_H

#include "sediment.h"

/* Compacts one partition whatever its dirty ratio. */
int sdm_purge_compact(sdm_topic *t, int32_t partition, int64_t now, sdm_compact_report *out);

/* Durably removes a partition's retired files, and the values before its log start. */
int sdm_purge_partition(sdm_topic *t, int32_t partition, int64_t now);

/* Durably removes the values in the topic's table files, and the directories of deleted topics. */
int sdm_purge_derived(sdm_topic *t, int64_t now);

#endif
