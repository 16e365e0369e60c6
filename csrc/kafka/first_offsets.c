#include "kafka/first_offsets.h"

#include "base/clock.h"
#include "base/mem.h"
#include "kafka/lookup.h"

enum { PATIENCE_MS = 3000 };

sdk_reset sdk_reset_of(const char *name, bool uncommitted) {
  sdk_reset reset = {SDK_RESET_ERROR, uncommitted};
  if (strcmp(name, "earliest") == 0) reset.to = SDK_RESET_EARLIEST;
  if (strcmp(name, "latest") == 0) reset.to = SDK_RESET_LATEST;
  return reset;
}

static int left_ms(int64_t until_ms) {
  int64_t left = until_ms - sdm_monotonic_ms();
  return left > 0 ? (int)left : 1;
}

/* Fills `places` with the partitions that need a reset, and their log starts. Returns how many. */
static size_t find_unusable(sdk_client *c, const rd_kafka_topic_partition_list_t *commits,
                            int64_t until_ms, sdk_place *places) {
  size_t all = (size_t)commits->cnt, count = 0;
  for (size_t i = 0; i < all; i++) {
    places[i] =
        (sdk_place){.topic = commits->elems[i].topic, .partition = commits->elems[i].partition};
  }
  if (sdk_offsets_at(c, -1, places, all, left_ms(until_ms)) < 0) return 0;
  for (size_t i = 0; i < all; i++) {
    const rd_kafka_topic_partition_t *commit = &commits->elems[i];
    if (!commit->err && commit->offset < places[i].offset) places[count++] = places[i];
  }
  return count;
}

void sdk_first_offsets_find(sdk_client *c, rd_kafka_t *member, sdk_reset reset,
                            rd_kafka_topic_partition_list_t *partitions) {
  if (reset.to == SDK_RESET_ERROR || partitions->cnt == 0 || c->closed) return;
  int64_t half = c->timeout_ms / 2;
  int64_t until_ms = sdm_monotonic_ms() + (half < PATIENCE_MS ? half : PATIENCE_MS);
  rd_kafka_topic_partition_list_t *commits = rd_kafka_topic_partition_list_copy(partitions);
  sdk_place *places = sdm_calloc((size_t)commits->cnt, sizeof *places);
  size_t count = 0;
  if (places && !rd_kafka_committed(member, commits, left_ms(until_ms)))
    count = find_unusable(c, commits, until_ms, places);
  if (count > 0 && reset.to == SDK_RESET_LATEST &&
      sdk_ends(c, reset.uncommitted, places, count, left_ms(until_ms)) < 0) {
    count = 0;
  }
  for (size_t i = 0; i < count; i++) {
    rd_kafka_topic_partition_list_set_offset(partitions, places[i].topic, places[i].partition,
                                             places[i].offset);
  }
  sdm_free(places);
  rd_kafka_topic_partition_list_destroy(commits);
}
