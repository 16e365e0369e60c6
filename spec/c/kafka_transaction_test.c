/* What a transaction reports when responses are late or fail, on librdkafka's mock cluster. */
// clang-format off
#include "mock.h"
#include "test.h"
// clang-format on

#include "base/clock.h"
#include "kafka/transaction.h"

enum { END_TRANSACTION = 26 };

static bool is_unknown;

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
                       .record_count = records,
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
