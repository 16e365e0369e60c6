/* A broker closes the connection on a request above socket.request.max.bytes instead of rejecting
** it, and librdkafka then retries until the timeout. So large records are checked beforehand. */
#include <stdlib.h>
#include <string.h>

#include "kafka/admin.h"
#include "kafka/append.h"
#include "kafka/inner.h"

enum { CLIENT_LIMIT = 1000000000, WAIT_MS = 2000 };

static bool compresses(const sdk_client *c) {
  char global[16] = "", topic[16] = "inherit";
  size_t global_size = sizeof global, topic_size = sizeof topic;
  const rd_kafka_topic_conf_t *conf = rd_kafka_conf_get_default_topic_conf(c->conf);
  rd_kafka_conf_get(c->conf, "compression.codec", global, &global_size);
  if (conf) rd_kafka_topic_conf_get(conf, "compression.codec", topic, &topic_size);
  return strcmp(strcmp(topic, "inherit") == 0 ? global : topic, "none") != 0;
}

size_t sdk_record_size_limit(sdk_client *c, const char *topic, int codec) {
  size_t limit = CLIENT_LIMIT;
  sdk_request *request = NULL;
  sdk_config config;
  if (codec != 0 || c->never_waits || compresses(c)) return limit;
  if (sdk_describe_topic(c, topic, &request) < 0) return limit;
  int wait_ms = c->timeout_ms / 4 < WAIT_MS ? (int)(c->timeout_ms / 4) : WAIT_MS;
  bool described = sdk_request_poll(request, wait_ms) == 1;
  for (size_t i = 0; described && sdk_config_at(request, i, &config); i++) {
    if (config.value && strcmp(config.name, "max.message.bytes") == 0) {
      limit = strtoul(config.value, NULL, 10);
    }
  }
  sdk_request_free(request);
  return limit;
}
