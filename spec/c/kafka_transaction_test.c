/* What a transaction reports when responses are late or fail, on librdkafka's mock cluster. */
// clang-format off
#include "mock.h"
#include "test.h"
// clang-format on

#include "base/clock.h"
#include "base/mem.h"
#include "kafka/time_limits.h"
#include "kafka/member.h"
#include "kafka/transaction/commit.h"

enum { ADD_OFFSETS = 25, END_TRANSACTION = 26, COMMIT_OFFSETS = 28 };

static bool is_unknown, is_stopping;
static sdk_restart restart;
static sdk_offsets offsets;
static void *identity;

static int record_at(void *context, size_t i, sdk_record *out) {
  (void)context, (void)i;
  *out = mock_record(0, "v");
  out->topic = "t";
  return 0;
}

static void between(void *context) { (void)context; }

static int commit(sdk_client *c, size_t records, int64_t timeout_ms) {
  sdk_transaction t = {.id = "id",
                       .until = sdm_monotonic_ms() + timeout_ms,
                       .restart = restart,
                       .record_count = records,
                       .offsets = &offsets,
                       .offsets_count = offsets.count,
                       .record_at = record_at,
                       .between = between};
  is_unknown = false;
  return sdk_transaction_commit(c, &t, &is_unknown);
}

static sdk_client *begin(mock *m) {
  mock_begin(m, 1);
  mock_topic(m, "t", 1);
  sdk_client *c = mock_client(m, NULL, MOCK_TIMEOUT_MS);
  CHECK(commit(c, 1, MOCK_TIMEOUT_MS) == 0);
  return c;
}

static void end(mock *m, sdk_client *c) {
  sdm_free(identity);
  identity = NULL;
  offsets = (sdk_offsets){0};
  restart = SDK_UNLESS_FORGOTTEN;
  sdk_client_close(c);
  mock_end(m);
}

static void reconnect(mock *m) {
  mock_down(m);
  mock_up(m);
}

TEST(a_commit_without_a_response_is_unknown_until_the_next_one_settles_it) {
  mock m;
  sdk_client *c = begin(&m);
  mock_stall(&m, END_TRANSACTION);
  CHECK(commit(c, 1, MOCK_SHORT_MS) < 0);
  CHECK(is_unknown && mock_says("may have been committed"));
  CHECK(commit(c, 1, 1) < 0);
  CHECK(mock_says("was not committed"));
  reconnect(&m);
  CHECK(commit(c, 1, MOCK_TIMEOUT_MS) == 0);
  end(&m, c);
}

TEST(a_record_without_a_response_is_never_committed) {
  mock m;
  sdk_client *c = begin(&m);
  mock_stall(&m, MOCK_PRODUCE);
  CHECK(commit(c, 1, 200) < 0);
  CHECK(mock_says("was not committed"));
  reconnect(&m);
  CHECK(commit(c, 1, MOCK_TIMEOUT_MS) == 0);
  end(&m, c);
}

TEST(a_commit_that_is_fenced_when_it_is_resent_is_unknown) {
  mock m;
  sdk_client *c = begin(&m);
  rd_kafka_mock_push_request_errors(m.cluster, END_TRANSACTION, 2, RD_KAFKA_RESP_ERR__TRANSPORT,
                                    RD_KAFKA_RESP_ERR_PRODUCER_FENCED);
  CHECK(commit(c, 1, MOCK_TIMEOUT_MS) == SDM_FENCED);
  CHECK(is_unknown && mock_says("may have been committed"));
  CHECK(commit(c, 0, MOCK_TIMEOUT_MS) == SDM_FENCED);
  CHECK(mock_says("was not committed"));
  end(&m, c);
}

TEST(a_producer_with_another_fatal_error_is_replaced) {
  mock m;
  sdk_client *c = begin(&m);
  rd_kafka_mock_push_request_errors(m.cluster, END_TRANSACTION, 1,
                                    RD_KAFKA_RESP_ERR_INVALID_TXN_STATE);
  CHECK(commit(c, 1, MOCK_TIMEOUT_MS) == SDM_IO);
  CHECK(commit(c, 1, MOCK_TIMEOUT_MS) == 0);
  end(&m, c);
}

/* ---- offsets ---- */

/* Broker 2 coordinates the group, and broker 1 does everything else. */
static sdk_client *begin_with_offsets(mock *m, const sdk_setting *settings) {
  static const sdk_place place = {.topic = "t", .offset = 1};
  mock_begin(m, 2);
  mock_topic(m, "t", 1);
  rd_kafka_mock_coordinator_set(m->cluster, "transaction", "id", 1);
  rd_kafka_mock_coordinator_set(m->cluster, "group", "g", 2);
  sdk_client *c = mock_client(m, settings, MOCK_TIMEOUT_MS);
  sdk_member *member = NULL;
  CHECK_INT(sdk_member_new(c, "g", NULL, 0, "error", false, &member), 0);
  CHECK_INT(sdk_member_identity(member, &identity, &offsets.member_size), 0);
  sdk_member_free(member);
  offsets.member = identity;
  offsets.places = &place;
  offsets.count = 1;
  CHECK_INT(commit(c, 1, MOCK_TIMEOUT_MS), 0);
  return c;
}

static void end_with_offsets(mock *m, sdk_client *c) {
  rd_kafka_mock_broker_set_up(m->cluster, 2);
  CHECK_INT(commit(c, 1, MOCK_LONG_MS), 0);
  end(m, c);
}

TEST(offsets_time_out_while_the_groups_coordinator_is_down) {
  mock m;
  sdk_client *c = begin_with_offsets(&m, NULL);
  rd_kafka_mock_broker_set_down(m.cluster, 2);
  int rc = commit(c, 1, MOCK_SHORT_MS);
  CHECK(rc == SDM_TIMEOUT || rc == SDM_UNAVAILABLE);
  CHECK(!is_unknown && sdm_failed_transiently() && mock_says("was not committed"));
  /* Further attempts keep the new producer. */
  CHECK(commit(c, 1, MOCK_SHORT_MS) < 0);
  const rd_kafka_t *producer = c->transactional_producer;
  CHECK(commit(c, 1, MOCK_SHORT_MS) < 0);
  CHECK(producer && producer == c->transactional_producer);
  end_with_offsets(&m, c);
}

TEST(offsets_follow_a_coordinator_whose_broker_has_left) {
  mock m;
  sdk_client *c = begin_with_offsets(&m, (sdk_setting[]){{"socket.timeout.ms", "2000"}, {0}});
  rd_kafka_mock_broker_set_down(m.cluster, 2);
  rd_kafka_mock_coordinator_set(m.cluster, "group", "g", 1);
  sdk_refresh_topic(c, "t"); /* From 2.10 on, librdkafka then forgets the broker. */
  CHECK_INT(commit(c, 1, MOCK_LONG_MS), 0);
  end_with_offsets(&m, c);
}

TEST(a_transaction_is_repeated_after_a_transient_failure) {
  mock m;
  sdk_client *c = begin_with_offsets(&m, NULL);
  for (int i = 0; i < 8; i++) {
    rd_kafka_mock_push_request_errors(m.cluster, ADD_OFFSETS, 1,
                                      RD_KAFKA_RESP_ERR_COORDINATOR_LOAD_IN_PROGRESS);
  }
  rd_kafka_mock_push_request_errors(m.cluster, COMMIT_OFFSETS, 1,
                                    RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS);
  CHECK_INT(commit(c, 1, MOCK_LONG_MS), 0);
  rd_kafka_mock_push_request_errors(m.cluster, COMMIT_OFFSETS, 1,
                                    RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED);
  CHECK_INT(commit(c, 1, MOCK_LONG_MS), SDM_UNAUTHORIZED);
  end_with_offsets(&m, c);
}

TEST(a_transaction_is_repeated_if_a_record_has_no_offset) {
  mock m;
  sdk_place written;
  sdk_client *c = begin(&m);
  rd_kafka_mock_push_request_errors(m.cluster, MOCK_PRODUCE, 1,
                                    RD_KAFKA_RESP_ERR_DUPLICATE_SEQUENCE_NUMBER);
  CHECK_INT(commit(c, 1, MOCK_LONG_MS), 0);
  CHECK(sdk_transaction_written(c, 0, &written) && written.offset > 0);
  end(&m, c);
}

/* ---- deadlines ---- */

TEST(a_producer_that_is_fenced_in_an_overdue_transaction_may_take_its_id_again) {
  mock m;
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  sdk_client *c =
      mock_client(&m, (sdk_setting[]){{"transaction.timeout.ms", "1500"}, {0}}, MOCK_TIMEOUT_MS);
  CHECK_INT(commit(c, 1, MOCK_TIMEOUT_MS), 0);
  for (int i = 0; i < 1000; i++) {
    rd_kafka_mock_push_request_errors(m.cluster, END_TRANSACTION, 1,
                                      RD_KAFKA_RESP_ERR_COORDINATOR_LOAD_IN_PROGRESS);
  }
  CHECK(commit(c, 1, MOCK_SHORT_MS) < 0 && is_unknown);
  mock_down(&m);
  rd_kafka_mock_clear_request_errors(m.cluster, END_TRANSACTION);
  rd_kafka_mock_push_request_errors(m.cluster, END_TRANSACTION, 1,
                                    RD_KAFKA_RESP_ERR_PRODUCER_FENCED);
  mock_up(&m);
  CHECK_INT(commit(c, 1, MOCK_TIMEOUT_MS), SDM_RESYNC);
  restart = SDK_ALWAYS;
  CHECK_INT(commit(c, 1, MOCK_TIMEOUT_MS), 0);
  end(&m, c);
}

static int says_stop(void) { return is_stopping; }

TEST(a_program_that_is_stopping_waits_only_briefly) {
  mock m;
  sdk_client *c = begin(&m);
  sdk_deadline_watch(c, says_stop);
  int64_t until = sdm_monotonic_ms() + MOCK_TIMEOUT_MS;
  CHECK_INT(sdk_deadline(c, until), until);
  is_stopping = true;
  int64_t shortened = sdk_deadline(c, until);
  CHECK(shortened <= sdm_monotonic_ms() + SDK_STOPPING_MS);
  CHECK_INT(sdk_deadline(c, until + MOCK_LONG_MS),
            until + MOCK_LONG_MS - MOCK_TIMEOUT_MS + SDK_STOPPING_MS);
  CHECK_INT(sdk_deadline(c, shortened - 1), shortened - 1);
  CHECK_INT(commit(c, 1, MOCK_TIMEOUT_MS), 0);
  end(&m, c);
}
