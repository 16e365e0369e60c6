#include "store/table/append.h"

#include "log/read/reader.h"
#include "log/stage.h"
#include "store/topic.h"

/* Returns 1 and moves `since` to the end of the log, or 0 if the key may have changed. */
static int skip_other_keys(sdm_log *log, sdm_table_write *w) {
  sdm_reader *reader;
  sdm_record r;
  int rc = sdm_reader_open(log, w->since, SDM_TO_END, SDM_READ_NO_WAIT, &reader);
  if (rc != 0) return rc == SDM_OFFSET_OUT_OF_RANGE ? 0 : rc;
  while ((rc = sdm_reader_next(reader, &r)) == 1 && !sdm_same_key(&r, &w->record)) continue;
  int64_t end = sdm_reader_position(reader);
  sdm_reader_close(reader);
  if (rc != 0) return rc == 1 || rc == SDM_WOULD_BLOCK || rc == SDM_OFFSET_OUT_OF_RANGE ? 0 : rc;
  if (end == w->since || atomic_load(&log->control->purge_floor) >= w->since) return 0;
  w->since = end;
  return 1;
}

/* Segments are searched here, and the append buffer under the lock. A flood of other keys
** therefore cannot starve the write. */
static int append_if_unchanged(sdm_topic *topic, sdm_table_write *w, int64_t now) {
  for (;;) {
    sdm_log *log;
    int rc = sdm_topic_append_if(topic, &w->record, w->partition, w->since, w->flags, now,
                                 &w->record.offset);
    if (rc == 0) rc = sdm_topic_log(topic, w->partition, now, &log);
    if (rc != 0 || (rc = skip_other_keys(log, w)) != 1) return rc;
  }
}

int sdm_table_append(sdm_topic *topic, sdm_table_write *w, int64_t now) {
  sdm_record *r = &w->record;
  int rc = w->since >= 0
               ? append_if_unchanged(topic, w, now)
               : sdm_topic_append(topic, r, w->partition, w->flags, now, &r->offset, &w->partition);
  if (rc < 0 || (rc == 0 && w->since >= 0)) return rc;
  if (topic->config.log_append_time) r->timestamp = now;
  w->log_start = sdm_log_start(topic->logs[w->partition]);
  return 1;
}
