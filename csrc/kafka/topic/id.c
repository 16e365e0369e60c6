#include "kafka/topic/id.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "kafka/request.h"
#include "kafka/topic/new_topics.h"

/* The module may run with a newer or an older librdkafka than it was built with, so these
** functions are declared here if necessary, and linked weakly. */
#if RD_KAFKA_VERSION < 0x02030000
typedef struct rd_kafka_TopicCollection_s rd_kafka_TopicCollection_t;
typedef struct rd_kafka_TopicDescription_s rd_kafka_TopicDescription_t;
typedef struct rd_kafka_Uuid_s rd_kafka_Uuid_t;
rd_kafka_TopicCollection_t *rd_kafka_TopicCollection_of_topic_names(const char **, size_t);
void rd_kafka_TopicCollection_destroy(rd_kafka_TopicCollection_t *);
void rd_kafka_DescribeTopics(rd_kafka_t *, const rd_kafka_TopicCollection_t *,
                             const rd_kafka_AdminOptions_t *, rd_kafka_queue_t *);
const rd_kafka_TopicDescription_t **rd_kafka_DescribeTopics_result_topics(const rd_kafka_event_t *,
                                                                          size_t *);
const char *rd_kafka_TopicDescription_name(const rd_kafka_TopicDescription_t *);
const rd_kafka_error_t *rd_kafka_TopicDescription_error(const rd_kafka_TopicDescription_t *);
const rd_kafka_Uuid_t *rd_kafka_TopicDescription_topic_id(const rd_kafka_TopicDescription_t *);
int64_t rd_kafka_Uuid_most_significant_bits(const rd_kafka_Uuid_t *);
int64_t rd_kafka_Uuid_least_significant_bits(const rd_kafka_Uuid_t *);
#endif

#pragma weak rd_kafka_TopicCollection_of_topic_names
#pragma weak rd_kafka_TopicCollection_destroy
#pragma weak rd_kafka_DescribeTopics
#pragma weak rd_kafka_DescribeTopics_result_topics
#pragma weak rd_kafka_TopicDescription_name
#pragma weak rd_kafka_TopicDescription_error
#pragma weak rd_kafka_TopicDescription_topic_id
#pragma weak rd_kafka_Uuid_most_significant_bits
#pragma weak rd_kafka_Uuid_least_significant_bits

bool sdk_has_topic_ids(void) { return rd_kafka_TopicDescription_topic_id != NULL; }

static const rd_kafka_TopicDescription_t *described(const sdk_request *r) {
  size_t count;
  const rd_kafka_TopicDescription_t **list =
      rd_kafka_DescribeTopics_result_topics(r->event, &count);
  return count > 0 ? list[0] : NULL;
}

static int check_response(sdk_request *r) {
  const rd_kafka_TopicDescription_t *topic = described(r);
  if (!topic) return sdm_fail(SDM_IO, "%s: the broker's response omits the topic", r->what);
  const rd_kafka_error_t *error = rd_kafka_TopicDescription_error(topic);
  if (error && sdk_code(rd_kafka_error_code(error)) == SDM_UNKNOWN_TOPIC) {
    int rc = sdk_new_topics_check(r->client, rd_kafka_TopicDescription_name(topic));
    if (rc < 0) return rc;
  }
  return sdk_judge_error(r, error);
}

int sdk_request_topic_id(sdk_client *c, const char *topic, sdk_request **out) {
  SDM_ASSERT(sdk_has_topic_ids());
  int rc = sdk_request_new(c, RD_KAFKA_ADMIN_OP_ANY, check_response, "describe topic", topic, out);
  if (rc < 0) return rc;
  rd_kafka_TopicCollection_t *topics = rd_kafka_TopicCollection_of_topic_names(&topic, 1);
  rd_kafka_DescribeTopics((*out)->handle, topics, (*out)->options, (*out)->queue);
  rd_kafka_TopicCollection_destroy(topics);
  return 0;
}

bool sdk_topic_id_of(const sdk_request *r, uint8_t id[SDK_TOPIC_ID_SIZE]) {
  const rd_kafka_Uuid_t *uuid = rd_kafka_TopicDescription_topic_id(described(r));
  uint64_t high = (uint64_t)rd_kafka_Uuid_most_significant_bits(uuid);
  uint64_t low = (uint64_t)rd_kafka_Uuid_least_significant_bits(uuid);
  sdm_put64(id, high);
  sdm_put64(id + sizeof high, low);
  return high != 0 || low != 0;
}
