/* Faults of librdkafka that concern a recreated topic. */
#ifndef SDM_KAFKA_VERSIONS_H
#define SDM_KAFKA_VERSIONS_H

#include <librdkafka/rdkafka.h>
#include <stdbool.h>

/* A handle keeps the old topic's leader epochs, and ignores the new ones since they are lower. */
static inline bool sdk_keeps_old_epochs(void) { return rd_kafka_version() >= 0x02010000; }

/* Whether a producer should be replaced after this failure of a record. */
static inline bool sdk_may_have_old_epochs(rd_kafka_resp_err_t err) {
  return err == RD_KAFKA_RESP_ERR__MSG_TIMED_OUT && sdk_keeps_old_epochs();
}

/* A handle uses freed memory after it has replaced a cached topic by one with another id. */
static inline bool sdk_corrupts_topic_cache(void) {
  return rd_kafka_version() >= 0x02040000 && rd_kafka_version() < 0x020a0000;
}

#endif
