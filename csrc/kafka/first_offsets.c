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

/* A commit past the end of the committed records is usable if it lies within the log. */
static bool is_past_end(sdk_client *c, int64_t commit, sdk_place end, int64_t until_ms) {
  return commit > end.offset && sdk_ends(c, true, &end, 1, left_ms(until_ms)) >= 0 &&
         commit > end.offset;
}

static void reset_unusable(sdk_client *c, const rd_kafka_topic_partition_list_t *commits,
                           sdk_reset reset, int64_t until_ms, sdk_place *starts,
                           rd_kafka_topic_partition_list_t *partitions) {
  size_t count = (size_t)commits->cnt;
  sdk_place *ends = starts + count;
  for (size_t i = 0; i < count; i++) {
    const rd_kafka_topic_partition_t *of = &commits->elems[i];
    starts[i] = ends[i] = (sdk_place){.topic = of->topic, .partition = of->partition};
  }
  if (sdk_offsets_at(c, -1, starts, count, left_ms(until_ms)) < 0) return;
  if (sdk_ends(c, reset.uncommitted, ends, count, left_ms(until_ms)) < 0) return;
  for (size_t i = 0; i < count; i++) {
    const rd_kafka_topic_partition_t *of = &commits->elems[i];
    if (of->err) continue;
    if (of->offset >= starts[i].offset && !is_past_end(c, of->offset, ends[i], until_ms)) continue;
    int64_t first = (reset.to == SDK_RESET_LATEST ? ends : starts)[i].offset;
    rd_kafka_topic_partition_list_set_offset(partitions, of->topic, of->partition, first);
  }
}

static void expect_offsets(sdk_skips *skips, const rd_kafka_topic_partition_list_t *list) {
  for (int i = 0; i < list->cnt; i++) {
    const rd_kafka_topic_partition_t *of = &list->elems[i];
    sdk_skips_expect(skips, of->topic, of->partition, of->offset);
  }
}

void sdk_first_offsets_find(sdk_client *c, rd_kafka_t *member, sdk_reset reset,
                            rd_kafka_topic_partition_list_t *partitions, sdk_skips *skips) {
  expect_offsets(skips, partitions); /* They have none yet. */
  if (reset.to == SDK_RESET_ERROR || partitions->cnt == 0 || c->closed) return;
  int64_t half = c->timeout_ms / 2;
  int64_t until_ms = sdm_monotonic_ms() + (half < PATIENCE_MS ? half : PATIENCE_MS);
  rd_kafka_topic_partition_list_t *commits = rd_kafka_topic_partition_list_copy(partitions);
  sdk_place *places = sdm_calloc(2 * (size_t)commits->cnt, sizeof *places);
  if (places && !rd_kafka_committed(member, commits, left_ms(until_ms))) {
    expect_offsets(skips, commits);
    reset_unusable(c, commits, reset, until_ms, places, partitions);
  }
  sdm_free(places);
  rd_kafka_topic_partition_list_destroy(commits);
}
