/* The short append path, conditional appends and the shared counters. */
#include "log/counters.h"
#include "store_fixture.h"

static const char BYTES[9000];
static const sdm_record RECORD = {
    .key = "k", .key_size = 1, .value = "v", .value_size = 1, .timestamp = T0};

static int32_t draw_size(test_random *random) {
  static const uint64_t limits[] = {3, 3, 70, 70, 70, 140, 140};
  uint64_t limit =
      test_random_below(random, 200) ? limits[test_random_below(random, 7)] : sizeof BYTES;
  return (int32_t)test_random_below(random, limit) - 1;
}

static sdm_record draw_record(test_random *random, int64_t now) {
  sdm_record r = {.timestamp = now, .key_size = draw_size(random), .value_size = draw_size(random)};
  r.key = r.key_size < 0 ? NULL : BYTES;
  r.value = r.value_size < 0 ? NULL : BYTES;
  if (test_random_below(random, 10) == 0)
    r.timestamp += (int64_t)test_random_below(random, 20000) - 10000;
  if (test_random_below(random, 300) == 0) r.timestamp = -1;
  return r;
}

/* A finite flush.messages keeps the second store off the short path. */
TEST(the_short_path_leaves_the_same_state_as_the_general_one) {
  static const char *const changes[][2] = {{"segment.bytes", "1048576"},
                                           {"max.message.bytes", "700"},
                                           {"message.timestamp.type", "LogAppendTime"},
                                           {"max.message.bytes", "100000"},
                                           {"message.timestamp.type", "CreateTime"},
                                           {"cleanup.policy", "compact"},
                                           {"message.timestamp.after.max.ms", "4000"},
                                           {"message.timestamp.before.max.ms", "50"},
                                           {"segment.index.bytes", "48"},
                                           {"segment.ms", "3000"}};
  enum { EACH = 3000, CHANGES = sizeof changes / sizeof *changes };
  store_fixture f[2] = {0};
  test_random random = {1};
  int64_t now = T0;
  for (int k = 0; k < 2; k++) store_open(&f[k], (sdm_store_options){0});
  store_set(&f[1], "flush.messages", "1000000000");
  for (int i = 0; i < EACH * CHANGES && !test_state.failures; i++) {
    for (int k = 0; k < 2 && i % EACH == 0; k++)
      store_set(&f[k], changes[i / EACH][0], changes[i / EACH][1]);
    if (test_random_below(&random, 100) == 0) now += (int64_t)test_random_below(&random, 400);
    sdm_record r = draw_record(&random, now);
    CHECK_INT(store_append(&f[0], &r, now), store_append(&f[1], &r, now));
    CHECK_BYTES(sdm_control_end(f[0].log->control), sizeof(sdm_end),
                sdm_control_end(f[1].log->control), sizeof(sdm_end));
  }
  for (int k = 0; k < 2; k++) store_remove(&f[k]);
}

TEST(a_conditional_append_needs_the_expected_end) {
  store_fixture f = {0};
  int64_t offset = 0;
  store_open(&f, (sdm_store_options){0});
  for (int64_t end = 0; end < 6; end++) {
    unsigned flags = end == 2 ? SDM_SYNC : 0;
    if (end == 4) store_set(&f, "message.timestamp.type", "LogAppendTime");
    CHECK_INT(sdm_topic_append_if(f.topic, &RECORD, 0, end - 1, flags, T0 + 5, &offset), 0);
    CHECK_INT(sdm_topic_append_if(f.topic, &RECORD, 0, end + 1, flags, T0 + 5, &offset), 0);
    CHECK_INT(sdm_topic_append_if(f.topic, &RECORD, 0, end, flags, T0 + 5, &offset), 1);
    CHECK_INT(offset, end);
    CHECK_INT(f.log->control->log_end, end + 1);
  }
  sdm_record other = {.key = "other", .key_size = 5, .value_size = -1, .timestamp = T0};
  CHECK_INT(sdm_topic_append_if(f.topic, &other, 0, 0, 0, T0 + 5, &offset), 0);
  CHECK_INT(sdm_topic_append_if(f.topic, &other, 0, 5, 0, T0 + 5, &offset), 1);
  CHECK_INT(offset, 6);
  store_remove(&f);
}

TEST(counters_account_for_every_byte_and_outlast_a_restart) {
  store_fixture f = {0};
  sdm_log_counters n, later;
  store_open(&f, (sdm_store_options){0});
  store_set(&f, "cleanup.policy", "compact,delete");
  store_set(&f, "retention.ms", "7d");
  for (int i = 0; i < 10; i++) must(store_append(&f, &RECORD, T0));
  sdm_log_get_counters(f.log, &n);
  CHECK(n.records_appended == 10 && n.flushes == 0 && n.cleans == 0 && n.maintained_ms == -1);
  must(sdm_log_roll(f.log, T0, &(int64_t){0}));
  must(sdm_store_maintain(f.store, 2 * T0, &(sdm_maintain_report){0}));
  sdm_log_get_counters(f.log, &n);
  CHECK_INT(n.bytes_appended, SDM_BATCH_HEADER + 10 * 9);
  CHECK_INT(n.bytes_compacted, 9 * 9);
  CHECK_INT(n.bytes_deleted, SDM_BATCH_HEADER + 9);
  CHECK(n.flushes == 1 && n.cleans == 1 && n.maintained_ms == 2 * T0 && n.dedupe_utilization > 0);
  CHECK(n.last_clean_seconds > 0 && n.longest_clean_seconds == n.last_clean_seconds);
  for (int i = 0; i < 3; i++) {
    store_close(&f);
    store_open(&f, (sdm_store_options){.readonly = i == 1});
    sdm_log_get_counters(f.log, &later);
    CHECK_BYTES(&later, sizeof later, &n, sizeof n);
  }
  store_remove(&f);
}

TEST(the_short_path_repairs_what_a_crashed_writer_left) {
  store_fixture f = {0};
  store_open(&f, (sdm_store_options){0});
  for (int i = 0; i < 3; i++) must(store_append(&f, &RECORD, T0));
  sdm_control_end(f.log->control)->staged_bytes += 5;
  f.log->control->lock.word = 2; /* No live process has this ticket. */
  must(store_append(&f, &RECORD, T0));
  CHECK_INT(sdm_control_end(f.log->control)->staged_bytes, 4 * 9);
  store_remove(&f);
}

TEST(the_short_path_stores_nothing_in_a_truncated_control_file) {
  store_fixture f = {0};
  store_open(&f, (sdm_store_options){0});
  for (int i = 0; i < 3; i++) must(store_append(&f, &RECORD, T0));
  *sdm_control_end_marker(f.log->control) = 0;
  CHECK_INT(store_append(&f, &RECORD, T0), SDM_CORRUPT);
  CHECK_INT(f.log->control->log_end, 3);
  *sdm_control_end_marker(f.log->control) = SDM_END_MARKER;
  store_remove(&f);
}

/* sdm_log_close_clean leaves this state if records arrive between its flush and its lock. */
TEST(the_short_path_notices_a_withdrawn_reservation) {
  store_fixture f = {0};
  store_open(&f, (sdm_store_options){0});
  for (int i = 0; i < 3; i++) must(store_append(&f, &RECORD, T0));
  f.log->control->reserved_end = 0;
  must(store_append(&f, &RECORD, T0));
  CHECK(f.log->control->reserved_end >= 4);
  store_remove(&f);
}
