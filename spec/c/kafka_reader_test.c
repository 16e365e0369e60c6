/* Reading partitions of a cluster, and what is asked of its topics, over librdkafka's mock cluster (mock.h). Isolation is left to a real broker, as are offsets
** by time and topics that are deleted under a reader: the mock has none of these.
*/
#include "mock.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "kafka/lookup.h"
#include "kafka/topic/new_topics.h"
#include "test.h"

#define ERR(name) RD_KAFKA_RESP_ERR_##name

typedef struct world {
  mock m;
  sdk_client *c;
  sdk_reader *r;
} world;

/* Topic t with so many partitions, each led by a broker; values 0 to 9 in partition 0. */
static void begin(world *w, int brokers, int partitions) {
  mock_begin(&w->m, brokers);
  mock_topic(&w->m, "t", partitions);
  w->c = mock_client(&w->m, NULL, MOCK_TIMEOUT_MS);
  mock_fill(w->c, "t", 0, 0, 10);
  w->r = NULL;
  CHECK_INT(sdk_reader_new(w->c, 0, &w->r), 0);
}

static void end(world *w) {
  sdk_reader_free(w->r);
  sdk_client_close(w->c);
  mock_end(&w->m);
}

static bool next_is(sdk_reader *r, int32_t partition, int64_t offset, const char *value) {
  sdk_record record;
  if (!CHECK_INT(mock_next(r, &record), SDK_RECORD)) return false;
  return CHECK_STR(record.topic, "t") & CHECK_INT(record.partition, partition) & CHECK_INT(record.offset, offset) &
         CHECK_BYTES(record.value, (size_t)record.value_size, value, strlen(value));
}

static bool next_is_end(sdk_reader *r, int32_t partition, int64_t offset) {
  sdk_record record;
  if (!CHECK_INT(mock_next(r, &record), SDK_END)) return false;
  return CHECK_STR(record.topic, "t") & CHECK_INT(record.partition, partition) & CHECK_INT(record.offset, offset);
}

/* ---- records ---- */

TEST(an_end_does_not_move_the_position) {
  world w;
  begin(&w, 1, 1);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 9), 0);
  CHECK(next_is(w.r, 0, 9, "9") && next_is_end(w.r, 0, 10));
  CHECK(sdk_reader_position(w.r, "t", 0) <= 10);
  end(&w);
}

TEST(reads_from_an_offset_to_the_end_and_on) {
  world w;
  begin(&w, 1, 1);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 7), 0);
  CHECK(next_is(w.r, 0, 7, "7") && next_is(w.r, 0, 8, "8") && next_is(w.r, 0, 9, "9") && next_is_end(w.r, 0, 10));
  mock_fill(w.c, "t", 0, 10, 11);
  CHECK(next_is(w.r, 0, 10, "10") && next_is_end(w.r, 0, 11));
  sdk_record none;
  CHECK_INT(sdk_reader_next(w.r, 0, &none), SDK_NOTHING);
  CHECK(none.topic == NULL);
  end(&w);
}

TEST(an_empty_partition_has_its_end_at_once) {
  world w;
  begin(&w, 1, 2);
  CHECK_INT(sdk_reader_start(w.r, "t", 1, 0), 0);
  CHECK(next_is_end(w.r, 1, 0));
  end(&w);
}

/* What was fetched before does not come any more. */
TEST(a_start_begins_anew_wherever_reading_was) {
  world w;
  begin(&w, 1, 1);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 0), 0);
  CHECK(next_is(w.r, 0, 0, "0"));
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 5), 0);
  CHECK(next_is(w.r, 0, 5, "5"));
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 9), 0);
  CHECK(next_is(w.r, 0, 9, "9") && next_is_end(w.r, 0, 10));
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 2), 0);
  CHECK(next_is(w.r, 0, 2, "2"));
  end(&w);
}

TEST(a_stopped_partition_is_left_out_until_it_is_started) {
  world w;
  sdk_record record;
  begin(&w, 1, 2);
  mock_fill(w.c, "t", 1, 0, 3);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 0), 0);
  CHECK(next_is(w.r, 0, 0, "0"));
  CHECK_INT(sdk_reader_stop(w.r, "t", 0), 0);
  CHECK_INT(sdk_reader_stop(w.r, "t", 0), 0);
  CHECK_INT(sdk_reader_stop(w.r, "never", 0), 0);
  CHECK_INT(sdk_reader_start(w.r, "t", 1, 0), 0);
  while (mock_next(w.r, &record) == SDK_RECORD) CHECK_INT(record.partition, 1);
  CHECK_INT(record.partition, 1);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 1), 0);
  CHECK(next_is(w.r, 0, 1, "1"));
  end(&w);
}

TEST(partitions_of_several_topics_come_through_one_reader) {
  world w;
  sdk_record record;
  int records = 0, ends = 0;
  int64_t before[3] = { -1, -1, -1 };
  begin(&w, 2, 2);
  mock_topic(&w.m, "u", 1);
  mock_fill(w.c, "t", 1, 0, 20);
  mock_fill(w.c, "u", 0, 0, 30);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 0), 0);
  CHECK_INT(sdk_reader_start(w.r, "t", 1, 0), 0);
  CHECK_INT(sdk_reader_start(w.r, "u", 0, 0), 0);
  while (ends < 3) {
    int found = mock_next(w.r, &record);
    if (!CHECK(found == SDK_RECORD || found == SDK_END)) break;
    int i = strcmp(record.topic, "u") == 0 ? 2 : record.partition;
    CHECK_INT(record.offset, before[i] + 1);
    before[i] = record.offset;
    if (found == SDK_RECORD) records++;
    else ends++;
  }
  CHECK_INT(records, 60);
  end(&w);
}

/* ---- failures ---- */

TEST(an_offset_that_is_not_there_is_told_of_its_partition_alone) {
  world w;
  sdk_record record;
  begin(&w, 1, 2);
  mock_fill(w.c, "t", 1, 0, 1);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 11), 0);
  CHECK_INT(mock_next(w.r, &record), SDM_OFFSET_OUT_OF_RANGE);
  CHECK_STR(record.topic, "t");
  CHECK_INT(record.partition, 0);
  CHECK(mock_says("read t-0"));
  CHECK_INT(sdk_reader_start(w.r, "t", 1, 0), 0);
  CHECK(next_is(w.r, 1, 0, "0") && next_is_end(w.r, 1, 1));
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 9), 0);
  CHECK(next_is(w.r, 0, 9, "9"));
  end(&w);
}

/* The mock keeps five megabytes of a partition. */
TEST(what_was_deleted_is_out_of_range) {
  enum { SIZE = 1000000, RECORDS = 8 };
  world w;
  sdk_record record;
  sdk_appended done;
  int64_t from, to;
  char *value = calloc(1, SIZE + 1);
  begin(&w, 1, 1);
  memset(value, 'v', SIZE);
  for (int i = 0; i < RECORDS; i++) CHECK_INT(mock_append(w.c, "t", 0, value, &done), 1);
  CHECK_INT(sdk_bounds(w.c, "t", 0, 5000, &from, &to), 0);
  CHECK(from > 10 && from < to && to == 10 + RECORDS);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 0), 0);
  CHECK_INT(mock_next(w.r, &record), SDM_OFFSET_OUT_OF_RANGE);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, from), 0);
  CHECK_INT(mock_next(w.r, &record), SDK_RECORD);
  CHECK_INT(record.offset, from);
  free(value);
  end(&w);
}

TEST(goes_on_after_failures_that_pass) {
  static const rd_kafka_resp_err_t passing[] = { ERR(NOT_LEADER_FOR_PARTITION), ERR(LEADER_NOT_AVAILABLE), ERR(_TRANSPORT), ERR(REPLICA_NOT_AVAILABLE), ERR(BROKER_NOT_AVAILABLE) };
  world w;
  begin(&w, 1, 1);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 0), 0);
  CHECK(next_is(w.r, 0, 0, "0"));
  rd_kafka_mock_push_request_errors_array(w.m.cluster, MOCK_FETCH, sizeof passing / sizeof *passing, passing);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 8), 0);
  CHECK(next_is(w.r, 0, 8, "8") && next_is(w.r, 0, 9, "9") && next_is_end(w.r, 0, 10));
  end(&w);
}

TEST(follows_a_leader_that_moves) {
  world w;
  begin(&w, 2, 1);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 9), 0);
  CHECK(next_is(w.r, 0, 9, "9") && next_is_end(w.r, 0, 10));
  mock_lead(&w.m, "t", 0, 2);
  mock_fill(w.c, "t", 0, 10, 12);
  CHECK(next_is(w.r, 0, 10, "10") && next_is(w.r, 0, 11, "11") && next_is_end(w.r, 0, 12));
  end(&w);
}

TEST(goes_on_when_the_broker_is_back) {
  world w;
  sdk_record record;
  begin(&w, 1, 1);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 9), 0);
  CHECK(next_is(w.r, 0, 9, "9") && next_is_end(w.r, 0, 10));
  mock_down(&w.m);
  CHECK_INT(sdk_reader_next(w.r, 0, &record), SDK_NOTHING);
  mock_up(&w.m);
  mock_fill(w.c, "t", 0, 10, 11);
  CHECK(next_is(w.r, 0, 10, "10"));
  end(&w);
}

TEST(a_refusal_is_told) {
  world w;
  sdk_record record;
  begin(&w, 1, 1);
  rd_kafka_mock_push_request_errors(w.m.cluster, MOCK_FETCH, 1, ERR(TOPIC_AUTHORIZATION_FAILED));
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 0), 0);
  CHECK_INT(mock_next(w.r, &record), SDM_UNAUTHORIZED);
  CHECK_STR(record.topic, "t");
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 3), 0);
  CHECK(next_is(w.r, 0, 3, "3"));
  end(&w);
}

TEST(a_name_that_none_can_have_is_refused) {
  world w;
  char name[600] = "";
  begin(&w, 1, 1);
  memset(name, 'x', sizeof name - 1);
  CHECK_INT(sdk_reader_start(w.r, name, 0, 0), SDM_MISUSE);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 4), 0);
  CHECK(next_is(w.r, 0, 4, "4"));
  end(&w);
}

/* ---- handles ---- */

TEST(a_handle_that_was_left_serves_the_next_reader) {
  world w;
  begin(&w, 1, 1);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 0), 0);
  CHECK(next_is(w.r, 0, 0, "0"));
  sdk_reader_free(w.r);                                      /* in the middle of what was fetched */
  rd_kafka_t *left = w.c->idle[0][0];
  CHECK(left != NULL && w.c->idle[1][0] == NULL);
  CHECK_INT(sdk_reader_new(w.c, SDK_WAITS, &w.r), 0);        /* for something else another handle */
  sdk_reader_free(w.r);
  CHECK_STR(mock_setting(w.c->idle[SDK_WAITS][0], "fetch.wait.max.ms"), "12");
  CHECK_INT(sdk_reader_new(w.c, SDK_UNCOMMITTED, &w.r), 0);
  CHECK(w.c->idle[0][0] == left);
  sdk_reader_free(w.r);
  CHECK(w.c->idle[1][0] != NULL);
  CHECK_STR(mock_setting(left, "isolation.level"), "read_committed");
  CHECK_STR(mock_setting(left, "fetch.wait.max.ms"), "10");
  CHECK_STR(mock_setting(w.c->idle[1][0], "isolation.level"), "read_uncommitted");
  CHECK_INT(sdk_reader_new(w.c, 0, &w.r), 0);
  CHECK(w.c->idle[0][0] == NULL);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 6), 0);
  CHECK(next_is(w.r, 0, 6, "6"));
  end(&w);
}

TEST(a_reused_handle_that_stays_silent_is_not_used_again) {
  world w;
  sdk_record none;
  begin(&w, 1, 1);
  sdk_reader_free(w.r);
  mock_stall(&w.m, MOCK_FETCH);
  CHECK_INT(sdk_reader_new(w.c, 0, &w.r), 0);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 0), 0);
  CHECK(mock_met(&w.m, MOCK_FETCH));
  while (!sdk_reader_is_stuck(w.r) && CHECK_INT(sdk_reader_next(w.r, 100, &none), SDK_NOTHING)) continue;
  sdk_reader_free(w.r);
  CHECK_INT(sdk_reader_new(w.c, 0, &w.r), 0);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 0), 0);
  CHECK(!sdk_reader_is_stuck(w.r) && next_is(w.r, 0, 0, "0"));
  end(&w);
}

TEST(no_more_than_a_few_handles_are_kept) {
  world w;
  sdk_reader *readers[SDK_IDLE_MAX + 2];
  begin(&w, 1, 1);
  for (int i = 0; i < SDK_IDLE_MAX + 2; i++) CHECK_INT(sdk_reader_new(w.c, 0, &readers[i]), 0);
  for (int i = 0; i < SDK_IDLE_MAX + 2; i++) sdk_reader_free(readers[i]);
  for (int i = 0; i < SDK_IDLE_MAX; i++) CHECK(w.c->idle[0][i] != NULL);
  end(&w);
}

TEST(readers_and_clients_end_in_any_order) {
  world w;
  sdk_record record;
  sdk_place place = { .topic = "t" };
  begin(&w, 1, 1);
  CHECK_INT(sdk_reader_start(w.r, "t", 0, 0), 0);
  CHECK(next_is(w.r, 0, 0, "0"));
  sdk_client_close(w.c);
  CHECK_INT(mock_next(w.r, &record), SDK_RECORD);            /* its part is alive */
  CHECK_INT(sdk_ends(w.c, false, &place, 1, 5000), SDM_CLOSED);
  sdk_reader_free(w.r);
  sdk_reader_free(NULL);
  mock_end(&w.m);
}

/* ---- what is asked of topics ---- */

TEST(bounds_and_ends_are_told) {
  world w;
  int64_t from = -1, to = -1;
  begin(&w, 1, 2);
  CHECK_INT(sdk_bounds(w.c, "t", 0, 5000, &from, &to), 0);
  CHECK(from == 0 && to == 10);
  CHECK_INT(sdk_bounds(w.c, "t", 1, 5000, &from, &to), 0);
  CHECK(from == 0 && to == 0);
  for (int uncommitted = 0; uncommitted < 2; uncommitted++) {
    sdk_place places[] = { { .topic = "t", .partition = 1 }, { .topic = "t" }, { .topic = "t", .partition = 2 } };
    CHECK_INT(sdk_ends(w.c, uncommitted, places, 2, 5000), 0);
    CHECK(places[0].offset == 0 && places[1].offset == 10);
    CHECK_INT(sdk_ends(w.c, uncommitted, places, 3, 5000), SDM_UNKNOWN_PARTITION);
    CHECK(mock_says("topic 't' has no partition 2; it has 2"));
  }
  CHECK_STR(mock_setting(w.c->asking_stable, "isolation.level"), "read_committed");
  CHECK_INT(sdk_bounds(w.c, "t", 2, 5000, &from, &to), SDM_UNKNOWN_PARTITION);
  CHECK(mock_says("topic 't' has no partition 2; it has 2"));
  mock_say(&w.m, "gone", ERR(UNKNOWN_TOPIC_OR_PART));
  CHECK_INT(sdk_bounds(w.c, "gone", 0, 5000, &from, &to), SDM_UNKNOWN_TOPIC);
  CHECK(to == 0 && from == 0);
  end(&w);
}

/* Kafka takes some times below 0 for the ends of a log. */
TEST(a_time_below_zero_is_no_end_of_the_log) {
  world w;
  int64_t found = -7;
  begin(&w, 1, 1);
  for (int64_t ms = -3; ms < 2; ms++) CHECK_INT(sdk_offset_for_time(w.c, "t", 0, ms, 5000, &found), 0);
  CHECK_INT(found, -7);
  end(&w);
}

TEST(ends_are_asked_of_the_new_leader_when_the_old_one_lives_on) {
  mock m;
  mock_begin(&m, 2);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  for (int turn = 0; turn < 4; turn++) {
    sdk_place place = { .topic = "t" };
    int rc = SDM_UNAVAILABLE;
    mock_lead(&m, "t", 0, 1 + turn / 2);
    for (int tries = 0; rc < 0 && tries < 200; tries++) {
      if (tries > 0) sdk_client_idle(c, 50);
      rc = sdk_ends(c, turn % 2 == 1, &place, 1, 5000);
    }
    CHECK_INT(rc, 0);
  }
  sdk_client_close(c);
  mock_end(&m);
}

TEST(a_question_without_an_answer_ends_in_time) {
  world w;
  sdk_place place = { .topic = "t", .offset = -7 };
  begin(&w, 1, 1);
  mock_stall(&w.m, MOCK_LIST_OFFSETS);
  CHECK_INT(sdk_ends(w.c, false, &place, 1, 100), SDM_TIMEOUT);
  CHECK_INT(place.offset, -7);
  end(&w);
}

TEST(topics_and_their_partitions_are_told) {
  world w;
  char **names = NULL;
  size_t count = 0;
  int32_t partitions = 0;
  begin(&w, 1, 3);
  mock_topic(&w.m, "zebra", 1);
  mock_topic(&w.m, "ant", 2);
  CHECK_INT(sdk_topics(w.c, 5000, &names, &count), 0);
  if (CHECK_INT(count, 3)) CHECK(strcmp(names[0], "ant") == 0 && strcmp(names[1], "t") == 0 && strcmp(names[2], "zebra") == 0);
  sdm_free(names);
  CHECK_INT(sdk_partitions(w.c, "t", true, 5000, &partitions), 0);
  CHECK_INT(partitions, 3);
  mock_lead(&w.m, "t", 1, -1);
  CHECK_INT(sdk_partitions(w.c, "t", false, 5000, &partitions), 0);
  CHECK_INT(sdk_partitions(w.c, "t", true, 5000, &partitions), SDM_UNAVAILABLE);
  CHECK(mock_says("t-1"));
  mock_say(&w.m, "odd", ERR(TOPIC_EXCEPTION));
  CHECK_INT(sdk_partitions(w.c, "odd", false, 5000, &partitions), SDM_MISUSE);
  mock_say(&w.m, "mine", ERR(TOPIC_AUTHORIZATION_FAILED));
  CHECK_INT(sdk_partitions(w.c, "mine", false, 5000, &partitions), SDM_UNAUTHORIZED);
  CHECK_INT(partitions, 3);
  end(&w);
}

TEST(a_new_topic_that_a_broker_lacks_is_unavailable_instead_of_unknown) {
  world w;
  int32_t partitions = 0;
  begin(&w, 3, 1);
  mock_say(&w.m, "new", ERR(UNKNOWN_TOPIC_OR_PART));
  mock_say(&w.m, "other", ERR(UNKNOWN_TOPIC_OR_PART));
  sdk_new_topics_add(w.c, "new");
  CHECK_INT(sdk_partitions(w.c, "new", false, 5000, &partitions), SDM_UNAVAILABLE);
  CHECK_INT(sdk_partitions(w.c, "other", false, 5000, &partitions), SDM_UNKNOWN_TOPIC);
  sdk_new_topics_remove(w.c, "new");
  CHECK_INT(sdk_partitions(w.c, "new", false, 5000, &partitions), SDM_UNKNOWN_TOPIC);
  end(&w);
}
