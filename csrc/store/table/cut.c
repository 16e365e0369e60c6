#include "store/table/cut.h"

#include "log/journal/parts.h"
#include "log/read/cut.h"
#include "store/topic.h"

int sdm_table_cut(sdm_topic *topic, int32_t count, int64_t now, int64_t *ends) {
  sdm_log *const *logs;
  int rc = sdm_topic_logs(topic, now, &logs);
  if (rc != count) return rc < 0 ? rc : 0;
  rc = sdm_logs_cut(logs, (size_t)count, ends);
  /* A transaction in the cut may have written to a partition that was just added. */
  if (rc == 0) rc = sdm_topic_partitions(topic);
  return rc < 0 ? rc : rc == count;
}

bool sdm_table_has_transaction(sdm_topic *topic, int32_t partition, int64_t from, int64_t now) {
  sdm_log *log;
  if (sdm_topic_log(topic, partition, now, &log) != 0 || !log->control) return false;
  sdm_parts *parts = sdm_parts_of(log->control);
  uint64_t count = atomic_load(&parts->count);
  return count > 0 && atomic_load(&parts->recent[(count - 1) % SDM_RECENT_PARTS].first) >= from;
}
