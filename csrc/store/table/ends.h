/* Tells cheaply whether a shared table shows all of its topic, however many partitions that has.
**
** A handle remembers the last state of the file that it found current. Bounds never fall, so the
** table is still current while the file's commit and the sum of the logs' bounds are the same. */
#ifndef SDM_STORE_TABLE_ENDS_H
#define SDM_STORE_TABLE_ENDS_H

#include "log/log.h"
#include "table/shared_table.h"

/* Whether the table has applied all of the log but so many records. */
bool sdm_table_lags_by(sdm_log *log, const sdm_table_partition *p, int64_t records);

/* Returns t->ends if t->view shows all of the topic, or NULL. It takes no lock. Call it after
** sdm_topic_check. The second opens the partitions if necessary. */
sdm_table_ends *sdm_table_known_ends(sdm_table *t, sdm_topic *topic);
sdm_table_ends *sdm_table_current_ends(sdm_table *t, sdm_topic *topic, int64_t now);

/* Under the table's lock: whether t->ends proves that the logs have nothing new but these records,
** which are grouped by partition in offset order. */
bool sdm_table_ends_precede(sdm_table *t, sdm_topic *topic, const sdm_record *records,
                            const int32_t *partitions, size_t count);

/* After that, once the records are published. */
void sdm_table_ends_advance(sdm_table *t, const int32_t *partitions, size_t count);

#endif
