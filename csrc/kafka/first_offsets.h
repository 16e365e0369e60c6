/* Applies auto.offset.reset to a member's new partitions before librdkafka gets them. The library
** repeats a lookup of its own that a seek has interrupted, and then forgets the seek. */
#ifndef SDM_KAFKA_FIRST_OFFSETS_H
#define SDM_KAFKA_FIRST_OFFSETS_H

#include "kafka/inner.h"
#include "kafka/skips.h"

typedef struct sdk_reset {
  enum { SDK_RESET_ERROR, SDK_RESET_EARLIEST, SDK_RESET_LATEST } to;
  bool uncommitted;
} sdk_reset;

sdk_reset sdk_reset_of(const char *name, bool uncommitted);

/* Sets the offset of each partition that has no commit, or one outside its log. If the
** cluster does not respond within a few seconds, it leaves them all to librdkafka. It passes the
** commits to `skips`. */
void sdk_first_offsets_find(sdk_client *c, rd_kafka_t *member, sdk_reset reset,
                            rd_kafka_topic_partition_list_t *partitions, sdk_skips *skips);

#endif
