#include "store/table/cut.h"

#include <string.h>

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

/* Ends only rise, so two equal cuts show the instant between them. */
int sdm_table_sharp_cut(sdm_topic *topic, int32_t count, int64_t now, int64_t *ends,
                        bool *is_blurred) {
  enum { TRIES = 8 };
  size_t size = (size_t)count * sizeof *ends;
  int rc = sdm_table_cut(topic, count, now, ends);
  *is_blurred = count > 1;
  for (int i = 0; rc == 1 && *is_blurred && i < TRIES; i++) {
    memcpy(ends + count, ends, size);
    rc = sdm_table_cut(topic, count, now, ends);
    *is_blurred = memcmp(ends + count, ends, size) != 0;
  }
  return rc;
}

bool sdm_table_has_transaction(sdm_topic *topic, int32_t partition, int64_t from, int64_t now) {
  sdm_log *log;
  if (sdm_topic_log(topic, partition, now, &log) != 0 || !log->control) return false;
  sdm_parts *parts = sdm_parts_of(log->control);
  uint64_t count = atomic_load(&parts->count);
  return count > 0 && atomic_load(&parts->recent[(count - 1) % SDM_RECENT_PARTS].first) >= from;
}
