#include "kafka/bookmark.h"

#include <stdio.h>

#include "kafka/inner.h"

void sdk_bookmark_prepare(sdk_client *c) { c->bookmark.is_prepared = true; }

void sdk_bookmark_keep(sdk_client *c, const char *topic) {
  snprintf(c->bookmark.topic, sizeof c->bookmark.topic, "%s", topic ? topic : "");
}

size_t sdk_bookmark_producer(const sdk_client *c, bool is_previous, char text[SDK_BOOKMARK_TEXT]) {
  const sdk_bookmark *b = &c->bookmark;
  if (!b->has_epoch) return 0;
  return (size_t)snprintf(text, SDK_BOOKMARK_TEXT, "producer %lld epoch %lld",
                          (long long)b->producer, (long long)b->epoch - is_previous);
}

bool sdk_bookmark_place(const sdk_client *c, rd_kafka_topic_partition_list_t *written,
                        char text[SDK_BOOKMARK_TEXT], sdk_place *out) {
  const sdk_bookmark *b = &c->bookmark;
  const rd_kafka_topic_partition_t *last = rd_kafka_topic_partition_list_find(written, b->topic, 0);
  if (!last) return false;
  *out = (sdk_place){.topic = b->topic, .offset = last->offset + 1, .metadata = text};
  out->metadata_size = sdk_bookmark_producer(c, false, text);
  return true;
}

int sdk_bookmark_request(sdk_client *c, const char *group, sdk_request **out) {
  return sdk_request_commits(c, group, true, out);
}

int64_t sdk_bookmark_offset(const sdk_request *r, const char *topic, sdk_commit *found) {
  for (size_t i = 0; sdk_commit_at(r, i, found); i++) {
    if (found->partition == 0 && found->offset > 0 && strcmp(found->topic, topic) == 0)
      return found->offset - 1;
  }
  return -1;
}
