/* Appends over librdkafka's mock cluster (mock.h): what is told of records that came to the log, and of those that did not. */
#include "mock.h"

#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/murmur2.h"
#include "test.h"

#define ERR(name) RD_KAFKA_RESP_ERR_##name

static int append_records(sdk_client *c, const char *topic, const sdk_record *records, size_t count, sdk_appended *out) {
  sdk_append *a = NULL;
  int rc = sdk_append_new(c, topic, 0, &a);
  for (size_t i = 0; rc == 0 && i < count; i++) rc = sdk_append_add(a, &records[i]);
  if (rc == 0) rc = mock_wait(a, out);
  sdk_append_free(a);
  return rc;
}

/* ---- what is told ---- */

TEST(tells_offsets_and_partition) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 3);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  const sdk_record three[] = { mock_record(1, "b"), mock_record(1, "c"), mock_record(1, "d") };
  CHECK_INT(mock_append(c, "t", 1, "a", &done), 1);
  CHECK(done.first == 0 && done.last == 0 && done.partition == 1);
  CHECK_INT(append_records(c, "t", three, 3, &done), 1);
  CHECK(done.first == 1 && done.last == 3 && done.partition == 1);
  CHECK_STR(mock_values(c, "t", 1, 0), "a b c d");
  CHECK_STR(mock_values(c, "t", 0, 0), "");
  sdk_client_close(c);
  mock_end(&m);
}

TEST(has_the_partitioners_of_librdkafka) {
  for (uint32_t key = 0; key < 5000; key++) {
    uint64_t bytes = key * 0x9e3779b97f4a7c15u;
    size_t size = key % 9;
    int32_t n = (int32_t)(key % 50 + 1);
    CHECK_INT(sdm_partition_of((sdm_partitioning){ SDM_CRC32, n }, &bytes, size), rd_kafka_msg_partitioner_consistent(NULL, &bytes, size, n, NULL, NULL));
    CHECK_INT(sdm_partition_of((sdm_partitioning){ SDM_FNV1A, n }, &bytes, size), rd_kafka_msg_partitioner_fnv1a(NULL, &bytes, size, n, NULL, NULL));
  }
}

TEST(chooses_partitions_as_a_topic_here_does) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 5);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  for (char key = 'a'; key < 'g'; key++) {
    sdk_record r = mock_record(SDK_ANY_PARTITION, "v");
    r.key = &key;
    r.key_size = 1;
    CHECK_INT(append_records(c, "t", &r, 1, &done), 1);
    CHECK_INT(done.partition, sdm_key_partition(&key, 1, 5));
  }
  int32_t before = -1;
  for (int i = 0; i < 6; i++) {
    CHECK_INT(mock_append(c, "t", SDK_ANY_PARTITION, "v", &done), 1);
    if (before >= 0) CHECK_INT(done.partition, (before + 1) % 5);
    before = done.partition;
  }
  sdk_client_close(c);
  mock_end(&m);
}

static void check_headers(const sdk_headers *headers) {
  sdk_header h;
  CHECK_INT(sdk_header_count(headers), 3);
  if (CHECK(sdk_header_at(headers, 0, &h))) CHECK(strcmp(h.name, "a") == 0 && h.value_size == 1 && memcmp(h.value, "1", 1) == 0);
  if (CHECK(sdk_header_at(headers, 1, &h))) CHECK(strcmp(h.name, "") == 0 && h.value_size == 0);
  if (CHECK(sdk_header_at(headers, 2, &h))) CHECK(strcmp(h.name, "a") == 0 && h.value_size == -1);
  CHECK(!sdk_header_at(headers, 3, &h));
}

TEST(a_record_comes_back_as_it_was) {
  mock m;
  sdk_appended done;
  sdk_record back, sent = { .key = "k\0e", .key_size = 3, .value = "", .value_size = 0, .timestamp = 1234567890123 };
  sdk_reader *r = NULL;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  sdk_headers *headers = sdk_headers_new(3);
  CHECK_INT(sdk_headers_add(headers, "a", 1, "1", 1), 0);
  CHECK_INT(sdk_headers_add(headers, NULL, 0, NULL, 0), 0);
  CHECK_INT(sdk_headers_add(headers, "a", 1, NULL, -1), 0);
  sent.headers = headers;
  CHECK_INT(append_records(c, "t", &sent, 1, &done), 1);
  CHECK_INT(mock_append(c, "t", 0, NULL, &done), 1);
  CHECK_INT(sdk_reader_new(c, 0, &r), 0);
  CHECK_INT(sdk_reader_start(r, "t", 0, 0), 0);
  CHECK_INT(mock_next(r, &back), SDK_RECORD);
  CHECK_BYTES(back.key, (size_t)back.key_size, "k\0e", 3);
  CHECK_INT(back.value_size, 0);
  CHECK_INT(back.timestamp, 1234567890123);
  check_headers(back.headers);
  CHECK_INT(mock_next(r, &back), SDK_RECORD);
  CHECK(back.key_size == -1 && back.value_size == -1 && back.offset == 1 && back.headers == NULL);
  sdk_reader_free(r);
  sdk_client_close(c);
  mock_end(&m);
}

TEST(every_codec_has_a_producer_of_its_own) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  for (int codec = 0; codec < SDK_CODECS; codec++) {
    static const char *const names[] = { "none", "gzip", "snappy", "lz4", "zstd" };
    char value[] = { (char)('0' + codec), '\0' };
    sdk_append *a = NULL;
    sdk_record r = mock_record(0, value);
    CHECK_INT(sdk_append_new(c, "t", codec, &a), 0);
    CHECK_INT(sdk_append_add(a, &r), 0);
    CHECK_INT(mock_wait(a, &done), 1);
    sdk_append_free(a);
    CHECK_STR(mock_setting(c->producers[codec], "compression.codec"), names[codec]);
  }
  CHECK_STR(mock_values(c, "t", 0, 0), "0 1 2 3 4");
  sdk_client_close(c);
  mock_end(&m);
}

/* ---- once and in order ---- */

TEST(goes_by_an_idempotent_producer_and_waits_for_all_replicas) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  CHECK_INT(rd_kafka_mock_broker_push_request_error_rtts(m.cluster, 1, MOCK_INIT_PRODUCER, 1, ERR(COORDINATOR_LOAD_IN_PROGRESS), 0), 0);
  CHECK_INT(mock_append(c, "t", 0, "a", &done), 1);
  CHECK_INT(mock_pending(&m, MOCK_INIT_PRODUCER), 0);        /* it has asked who it is */
  CHECK_STR(mock_setting(c->producers[0], "enable.idempotence"), "true");
  CHECK_STR(mock_setting(c->producers[0], "acks"), "-1");
  CHECK_STR(mock_setting(c->producers[0], "allow.auto.create.topics"), "false");
  sdk_client_close(c);
  mock_end(&m);
}

/* All of them are on their way before a broker can be reached, so that they are one request, which is refused again and again. */
static void append_past(mock *m, sdk_client *c, const rd_kafka_resp_err_t *errors, size_t count, int from, int to) {
  sdk_append *a = NULL;
  sdk_appended done = { 0 };
  char value[16];
  mock_down(m);
  rd_kafka_mock_push_request_errors_array(m->cluster, MOCK_PRODUCE, count, errors);
  CHECK_INT(sdk_append_new(c, "t", 0, &a), 0);
  for (int i = from; i < to; i++) {
    snprintf(value, sizeof value, "%d", i);
    sdk_record r = mock_record(0, value);
    CHECK_INT(sdk_append_add(a, &r), 0);
  }
  CHECK_INT(sdk_append_poll(a, 0, &done), 0);
  mock_up(m);
  if (!CHECK_INT(mock_wait(a, &done), 1)) printf("%s\n", sdm_errmsg());
  CHECK(done.first == from && done.last == to - 1);
  sdk_append_free(a);
}

TEST(failures_that_pass_are_not_told) {
  static const rd_kafka_resp_err_t passing[] = { ERR(NOT_ENOUGH_REPLICAS), ERR(NOT_LEADER_FOR_PARTITION), ERR(LEADER_NOT_AVAILABLE), ERR(NOT_ENOUGH_REPLICAS_AFTER_APPEND),
                                                 ERR(REQUEST_TIMED_OUT), ERR(_TRANSPORT), ERR(UNKNOWN_TOPIC_OR_PART) };
  mock m;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  mock_fill(c, "t", 0, 0, 3);
  append_past(&m, c, passing, sizeof passing / sizeof *passing, 3, 300);
  CHECK(mock_holds(c, "t", 0, 0, 300));
  sdk_client_close(c);
  mock_end(&m);
}

TEST(follows_a_leader_that_moves) {
  mock m;
  mock_begin(&m, 3);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  for (int i = 0; i < 3; i++) {
    mock_lead(&m, "t", 0, 1 + i);
    mock_fill(c, "t", 0, 10 * i, 10 * i + 10);
  }
  CHECK(mock_holds(c, "t", 0, 0, 30));
  sdk_client_close(c);
  mock_end(&m);
}

TEST(waits_for_a_broker_that_is_down) {
  mock m;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  append_past(&m, c, NULL, 0, 0, 100);
  append_past(&m, c, NULL, 0, 100, 200);
  CHECK(mock_holds(c, "t", 0, 0, 200));
  sdk_client_close(c);
  mock_end(&m);
}

/* What an idempotent producer cannot go on from, as a log that was cut, ends it and what it has under way, and the next append has another one. */
TEST(a_producer_that_cannot_go_on_is_replaced) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  CHECK_INT(mock_append(c, "t", 0, "a", &done), 1);
  CHECK_INT(rd_kafka_test_fatal_error(c->producers[0], ERR(OUT_OF_ORDER_SEQUENCE_NUMBER), "planted"), 0);
  CHECK_INT(mock_append(c, "t", 0, "b", &done), 1);
  CHECK_INT(done.first, 1);
  sdk_client_close(c);
  mock_end(&m);
}

TEST(an_append_that_was_begun_before_goes_on_by_the_other_producer) {
  mock m;
  sdk_appended done;
  sdk_append *a = NULL;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  sdk_record r = mock_record(0, "b");
  CHECK_INT(sdk_append_new(c, "t", 0, &a), 0);
  CHECK_INT(rd_kafka_test_fatal_error(c->producers[0], ERR(OUT_OF_ORDER_SEQUENCE_NUMBER), "planted"), 0);
  CHECK_INT(mock_append(c, "t", 0, "a", &done), 1);
  CHECK_INT(sdk_append_add(a, &r), 0);
  CHECK_INT(mock_wait(a, &done), 1);
  CHECK_INT(done.first, 1);
  sdk_append_free(a);
  sdk_client_close(c);
  mock_end(&m);
}

/* ---- failures ---- */

static void check_refusal(mock *m, sdk_client *c, rd_kafka_resp_err_t err, int code) {
  sdk_appended done = { -7, -7, -7 };
  rd_kafka_mock_push_request_errors(m->cluster, MOCK_PRODUCE, 1, err);
  CHECK_INT(mock_append(c, "t", 0, "x", &done), code);
  CHECK(strstr(sdm_errmsg(), "may be in the log") == NULL);
  CHECK(mock_says("append to t-0"));
  CHECK_INT(done.first, -7);
}

TEST(a_refusal_has_its_code_and_is_final) {
  mock m;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  check_refusal(&m, c, ERR(MSG_SIZE_TOO_LARGE), SDM_TOO_LARGE);
  check_refusal(&m, c, ERR(INVALID_RECORD), SDM_INVALID_RECORD);
  check_refusal(&m, c, ERR(INVALID_TIMESTAMP), SDM_INVALID_TIMESTAMP);
  check_refusal(&m, c, ERR(POLICY_VIOLATION), SDM_POLICY);
  check_refusal(&m, c, ERR(TOPIC_AUTHORIZATION_FAILED), SDM_UNAUTHORIZED);
  CHECK_STR(mock_values(c, "t", 0, 0), "");
  sdk_client_close(c);
  mock_end(&m);
}

TEST(a_rejected_retry_may_be_in_the_log) {
  static const rd_kafka_resp_err_t rejections[] = { ERR(INVALID_TIMESTAMP), ERR(MSG_SIZE_TOO_LARGE), ERR(INVALID_RECORD),
                                                    ERR(POLICY_VIOLATION), ERR(TOPIC_AUTHORIZATION_FAILED) };
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  for (size_t i = 0; i < sizeof rejections / sizeof *rejections; i++) {
    rd_kafka_mock_push_request_errors(m.cluster, MOCK_PRODUCE, 2, ERR(NOT_ENOUGH_REPLICAS_AFTER_APPEND), rejections[i]);
    CHECK_INT(mock_append(c, "t", 0, "x", &done), sdk_code(rejections[i]));
    CHECK(mock_says("may be in the log"));
  }
  sdk_client_close(c);
  mock_end(&m);
}

/* librdkafka reports this error as it reports a batch that a later one has overtaken. */
TEST(a_success_without_an_offset_is_a_failure) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  rd_kafka_mock_push_request_errors(m.cluster, MOCK_PRODUCE, 1, ERR(DUPLICATE_SEQUENCE_NUMBER));
  CHECK_INT(mock_append(c, "t", 0, "x", &done), SDM_UNAVAILABLE);
  CHECK(mock_says("may be in the log"));
  sdk_client_close(c);
  c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  sdk_never_resend(c);
  rd_kafka_mock_push_request_errors(m.cluster, MOCK_PRODUCE, 1, ERR(DUPLICATE_SEQUENCE_NUMBER));
  CHECK_INT(mock_append(c, "t", 0, "x", &done), SDM_IO);
  sdk_client_close(c);
  mock_end(&m);
}

/* Its caller relies on a batch being stored completely or not at all. */
TEST(a_client_that_never_resends_sends_a_batch_in_one_request) {
  mock m;
  sdk_appended done;
  sdk_append *a = NULL;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_LONG_MS);
  sdk_never_resend(c);
  CHECK_INT(sdk_append_new_batch(c, "t", 0, &a), 0);
  sdk_client_idle(c, 1000);               /* The producer gets its id. */
  rd_kafka_mock_broker_set_rtt(m.cluster, 1, 100);
  rd_kafka_mock_push_request_errors(m.cluster, MOCK_PRODUCE, 1, ERR(NOT_ENOUGH_REPLICAS));
  for (int i = 0; i < 10; i++) {
    char value[2] = { (char)('0' + i), 0 };
    sdk_record record = mock_record(0, value);
    CHECK_INT(sdk_append_add(a, &record), 0);
    sdk_client_idle(c, 30);
  }
  CHECK_INT(mock_wait(a, &done), 1);
  sdk_append_free(a);
  rd_kafka_mock_broker_set_rtt(m.cluster, 1, 0);
  CHECK(mock_holds(c, "t", 0, 0, 10));
  sdk_client_close(c);
  mock_end(&m);
}

TEST(a_new_producer_uses_the_known_brokers_while_the_given_one_is_down) {
  mock m;
  sdk_appended done;
  sdk_client *c = NULL;
  bool is_final;
  char first[64];
  mock_begin(&m, 3);
  mock_topic(&m, "t", 1);
  mock_lead(&m, "t", 0, 2);
  const char *servers = rd_kafka_mock_cluster_bootstraps(m.cluster);
  snprintf(first, sizeof first, "%.*s", (int)strcspn(servers, ","), servers);
  CHECK_INT(sdk_client_new(first, NULL, 0, MOCK_TIMEOUT_MS, &c), 0);
  CHECK_INT(sdk_client_probe(c, MOCK_LONG_MS, &is_final), 0);
  rd_kafka_mock_broker_set_down(m.cluster, 1);
  CHECK_INT(mock_append(c, "t", 0, "x", &done), 1);
  sdk_client_close(c);
  mock_end(&m);
}

TEST(a_batch_may_be_in_the_log_if_any_of_its_records_may) {
  static const sdk_setting one_by_one[] = { { "batch.num.messages", "1" }, { "max.in.flight", "1" }, { NULL, NULL } };
  static const struct { rd_kafka_resp_err_t responses[3]; bool maybe; } cases[] = {
    { { ERR(NO_ERROR), ERR(INVALID_RECORD) }, true },
    { { ERR(INVALID_RECORD), ERR(NO_ERROR) }, true },
    { { ERR(INVALID_RECORD), ERR(NOT_ENOUGH_REPLICAS_AFTER_APPEND), ERR(INVALID_RECORD) }, true },
    { { ERR(INVALID_RECORD), ERR(INVALID_RECORD) }, false },
  };
  const sdk_record two[] = { mock_record(0, "a"), mock_record(0, "b") };
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    mock m;
    sdk_appended done;
    mock_begin(&m, 1);
    mock_topic(&m, "t", 1);
    sdk_client *c = mock_client(&m, one_by_one, MOCK_TIMEOUT_MS);
    rd_kafka_mock_push_request_errors_array(m.cluster, MOCK_PRODUCE, 3, cases[i].responses);
    CHECK_INT(append_records(c, "t", two, 2, &done), SDM_INVALID_RECORD);
    CHECK_INT(strstr(sdm_errmsg(), "may be in the log") != NULL, cases[i].maybe);
    sdk_client_close(c);
    mock_end(&m);
  }
}

TEST(a_refusal_that_is_over_is_over) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  for (int i = 0; i < 2; i++) {
    check_refusal(&m, c, ERR(TOPIC_AUTHORIZATION_FAILED), SDM_UNAUTHORIZED);
    CHECK_INT(mock_append(c, "t", 0, "a", &done), 1);
    CHECK_INT(done.first, i);
  }
  sdk_client_close(c);
  mock_end(&m);
}

TEST(an_answer_that_does_not_come_is_told_as_open) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_SHORT_MS);
  CHECK_INT(mock_append(c, "t", 0, "a", &done), 1);
  mock_stall(&m, MOCK_PRODUCE);
  int rc = mock_append(c, "t", 0, "b", &done);
  CHECK(rc == SDM_TIMEOUT || rc == SDM_UNAVAILABLE);
  CHECK(mock_says("the record may be in the log: "));
  sdk_client_close(c);
  c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  CHECK_STR(mock_values(c, "t", 0, 0), "a b");               /* as here it is */
  sdk_client_close(c);
  mock_end(&m);
}

TEST(who_never_resends_is_told_of_a_lost_connection_and_has_nothing_twice) {
  mock m;
  sdk_appended done;
  sdk_append *a = NULL;
  sdk_record b = mock_record(0, "b");
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, 10 * MOCK_LONG_MS);
  sdk_never_resend(c);
  CHECK_INT(mock_append(c, "t", 0, "a", &done), 1);
  mock_stall(&m, MOCK_PRODUCE);
  CHECK_INT(sdk_append_new(c, "t", 0, &a), 0);
  CHECK_INT(sdk_append_add(a, &b), 0);
  CHECK(mock_met(&m, MOCK_PRODUCE));
  mock_down(&m);
  CHECK_INT(sdk_append_poll(a, MOCK_LONG_MS, &done), SDM_UNAVAILABLE);
  CHECK(mock_says("the record may be in the log: "));
  sdk_append_free(a);
  mock_up(&m);
  CHECK_INT(mock_append(c, "t", 0, "c", &done), 1);
  CHECK_STR(mock_values(c, "t", 0, 0), "a b c");
  sdk_client_close(c);
  mock_end(&m);
}

TEST(what_was_never_sent_is_not_told_as_open) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_SHORT_MS);
  CHECK_INT(mock_append(c, "t", 0, "a", &done), 1);
  mock_down(&m);
  int rc = mock_append(c, "t", 0, "b", &done);
  CHECK(rc == SDM_TIMEOUT || rc == SDM_UNAVAILABLE);
  CHECK(strstr(sdm_errmsg(), "may be in the log") == NULL);
  mock_up(&m);
  CHECK_INT(mock_append(c, "t", 0, "c", &done), 1);
  CHECK_STR(mock_values(c, "t", 0, 0), "a c");
  sdk_client_close(c);
  mock_end(&m);
}

TEST(a_partition_without_a_leader_is_named) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_SHORT_MS);
  CHECK_INT(mock_append(c, "t", 0, "a", &done), 1);
  mock_lead(&m, "t", 0, -1);
  CHECK_INT(mock_append(c, "t", 0, "b", &done), SDM_UNAVAILABLE);
  CHECK(mock_says("append to t-0: it has no leader"));
  sdk_client_close(c);
  mock_end(&m);
}

TEST(a_topic_or_partition_that_is_missing_is_told) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 2);
  mock_say(&m, "gone", ERR(UNKNOWN_TOPIC_OR_PART));
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  CHECK_INT(mock_append(c, "gone", 0, "a", &done), SDM_UNKNOWN_TOPIC);
  CHECK(mock_says("there is no topic 'gone'"));
  for (int known = 0; known < 2; known++) {                  /* told by the cluster, and then by what is known of it */
    CHECK_INT(mock_append(c, "t", 2, "a", &done), SDM_UNKNOWN_PARTITION);
    CHECK(mock_says("topic 't' has no partition 2; it has 2"));
  }
  CHECK_INT(mock_append(c, "t", 1, "a", &done), 1);
  sdk_client_close(c);
  mock_end(&m);
}

TEST(what_cannot_be_sent_is_refused_before) {
  mock m;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  static const struct { int64_t timestamp; int code; } cases[] = { { 0, SDM_UNSUPPORTED }, { -2, SDM_INVALID_TIMESTAMP }, { -1, 0 }, { 1, 0 } };
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    sdk_append *a = NULL;
    sdk_appended done;
    sdk_record r = mock_record(0, "v");
    r.timestamp = cases[i].timestamp;
    r.headers = sdk_headers_new(1);                          /* which are taken whatever comes of it */
    CHECK_INT(sdk_append_new(c, "t", 0, &a), 0);
    CHECK_INT(sdk_append_add(a, &r), cases[i].code);
    CHECK_INT(mock_wait(a, &done), 1);
    sdk_append_free(a);
  }
  sdk_client_close(c);
  mock_end(&m);
}

/* ---- ends ---- */

static sdk_append *begin_append(sdk_client *c, const char *topic) {
  sdk_append *a = NULL;
  sdk_record r = mock_record(0, "v");
  CHECK_INT(sdk_append_new(c, topic, 0, &a), 0);
  CHECK_INT(sdk_append_add(a, &r), 0);
  return a;
}

TEST(appends_and_clients_end_in_any_order) {
  mock m;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  for (int down = 0; down < 2; down++) {
    sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
    if (down) mock_down(&m);
    sdk_append *first = begin_append(c, "t"), *second = begin_append(c, "t"), *third = NULL;
    CHECK_INT(sdk_append_new(c, "t", 0, &third), 0);
    sdk_append_free(first);
    sdk_client_close(c);
    sdk_append_free(second);
    sdk_append_free(third);
    sdk_append_free(NULL);
  }
  mock_end(&m);
}

TEST(an_append_outlives_its_client_and_tells_that_it_was_given_up) {
  mock m;
  sdk_appended done;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  for (int down = 0; down < 2; down++) {
    sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
    CHECK_INT(mock_append(c, "t", 0, "a", &done), 1);
    if (down) mock_down(&m);
    else mock_stall(&m, MOCK_PRODUCE);
    sdk_append *a = begin_append(c, "t");
    CHECK(mock_met(&m, MOCK_PRODUCE));
    sdk_client_close(c);
    int rc = sdk_append_poll(a, 0, &done);
    CHECK(rc == SDM_TIMEOUT || rc == SDM_UNAVAILABLE);
    CHECK(down || mock_says("the record may be in the log: "));
    sdk_record more = mock_record(0, "b");
    CHECK_INT(sdk_append_add(a, &more), SDM_CLOSED);
    sdk_append_free(a);
  }
  mock_end(&m);
}
