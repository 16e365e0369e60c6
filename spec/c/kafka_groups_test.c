/* Requests about a group whose coordinator moves, over librdkafka's mock cluster (mock.h). */
#include "mock.h"

#include "kafka/request.h"
#include "test.h"

/* Returns 1, or the failure. */
static int await(sdk_request *r) {
  int rc = 0;
  while (rc == 0) rc = sdk_request_poll(r, 100);
  return rc;
}

static int ask_for_commits(sdk_client *c) {
  sdk_request *r = NULL;
  int rc = sdk_group_commits(c, "g", &r);
  if (rc == 0) rc = await(r);
  sdk_request_free(r);
  return rc;
}

/* The mock's brokers serve any group, so replicated_spec.lua has the move itself. */
TEST(a_request_that_the_coordinator_rejects_can_be_repeated) {
  static const rd_kafka_resp_err_t ERRORS[] = {RD_KAFKA_RESP_ERR_NOT_COORDINATOR,
                                               RD_KAFKA_RESP_ERR_COORDINATOR_NOT_AVAILABLE};
  mock m;
  mock_begin(&m, 1);
  sdk_client *c = mock_client(&m, NULL, MOCK_TIMEOUT_MS);
  sdk_request *older = NULL, *unfinished = NULL;
  if (!CHECK_INT(sdk_group_commits(c, "g", &older), 0)) return;
  CHECK_INT(await(older), 1);
  for (size_t i = 0; i < sizeof ERRORS / sizeof *ERRORS; i++) {
    rd_kafka_mock_push_request_errors(m.cluster, MOCK_COMMITTED, 1, ERRORS[i]);
    CHECK_INT(ask_for_commits(c), SDM_UNAVAILABLE);
    CHECK_INT(ask_for_commits(c), 1);
  }
  CHECK_INT(await(older), 1); /* Its handle was replaced, but still exists. */
  if (!CHECK_INT(sdk_group_commits(c, "g", &unfinished), 0)) return;
  CHECK(unfinished->handle != older->handle);
  sdk_client_close(c);
  CHECK_INT(sdk_request_poll(unfinished, 0), SDM_CLOSED);
  sdk_request_free(unfinished);
  sdk_request_free(older);
  mock_end(&m);
}
