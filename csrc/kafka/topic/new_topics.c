#include "kafka/topic/new_topics.h"

#include "base/clock.h"
#include "kafka/inner.h"

/* Another client may delete the topic again, so the knowledge expires. A cluster drops a stalled
** broker after broker.session.timeout.ms, which is 9 s by default. */
enum { NEW_MS = 10000 };

/* An entry's offset is the time at which it expires. The oldest comes first. */
static void drop_expired(rd_kafka_topic_partition_list_t *list) {
  while (list->cnt > 0 && list->elems[0].offset <= sdm_monotonic_ms()) {
    rd_kafka_topic_partition_list_del_by_idx(list, 0);
  }
}

void sdk_new_topics_add(sdk_client *c, const char *topic) {
  if (!c->new_topics) c->new_topics = rd_kafka_topic_partition_list_new(1);
  drop_expired(c->new_topics);
  rd_kafka_topic_partition_list_del(c->new_topics, topic, 0);
  rd_kafka_topic_partition_list_add(c->new_topics, topic, 0)->offset = sdm_monotonic_ms() + NEW_MS;
}

void sdk_new_topics_remove(sdk_client *c, const char *topic) {
  if (c->new_topics) rd_kafka_topic_partition_list_del(c->new_topics, topic, 0);
}

int sdk_new_topics_check(sdk_client *c, const char *topic) {
  if (!c->new_topics || c->brokers <= 1) return 0;
  drop_expired(c->new_topics);
  if (!rd_kafka_topic_partition_list_find(c->new_topics, topic, 0)) return 0;
  return sdm_fail(SDM_UNAVAILABLE, "topic '%s' is new, and a broker does not know it yet", topic);
}
