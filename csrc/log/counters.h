/* Activity counters of a partition, in its control page. All processes share them, and they outlast
** a restart. They are never synced, so a power failure can set them back. */
#ifndef SDM_LOG_COUNTERS_H
#define SDM_LOG_COUNTERS_H

#include "log/log.h"

typedef struct sdm_log_counters {
  int64_t records_appended;
  int64_t bytes_appended;  /* whole batches; buffered appends count before compression */
  int64_t bytes_deleted;   /* by retention */
  int64_t unread_deleted;  /* records that retention.bytes took from a group of retention.groups */
  int64_t bytes_compacted; /* removed by compaction */
  int64_t flushes, cleans;
  double flush_seconds; /* total */
  double last_clean_seconds, longest_clean_seconds;
  double dedupe_utilization; /* share of the dedupe buffer that the last pass filled, 0 to 1 */
  int64_t maintained_ms;     /* clock when maintenance last ran, or -1 */
  int64_t remote_copied_bytes, remote_copy_errors, remote_fetch_errors, remote_delete_errors;
  int remote_failed;
} sdm_log_counters;

/* Takes no lock and works on read-only logs. A partition without a control file has counted 0. */
void sdm_log_get_counters(sdm_log *l, sdm_log_counters *out);

void sdm_count_flush(sdm_log *l, double seconds);
void sdm_count_maintenance(sdm_log *l, int64_t now);

/* These need control->maintenance. */
void sdm_count_clean(sdm_log *l, double seconds);
void sdm_count_dedupe(sdm_log *l, double utilization);

#endif
