/* A member whose requests for its committed offsets fail, under each group protocol. */
#include "mock.h"

#include "base/clock.h"
#include "kafka/member.h"
#include "test.h"

enum { PLAIN, PAUSED, SOUGHT, AT_END, PARTITIONS };
enum { RECORDS = 6, COMMIT = 2, SEEK = 4, FAILURES = 6, SYNC_DELAY_MS = 200 };

typedef struct scene {
  mock mock;
  sdk_client *client;
  sdk_member *member;
  int64_t next[PARTITIONS], until_ms;
} scene;

static int descriptions;

/* The mock lacks this request, and librdkafka before 2.10 would then use freed memory. */
void __wrap_rd_kafka_DescribeConsumerGroups(rd_kafka_t *rk, const char **groups, size_t count,
                                            const rd_kafka_AdminOptions_t *options,
                                            rd_kafka_queue_t *queue);
void __wrap_rd_kafka_DescribeConsumerGroups(rd_kafka_t *rk, const char **groups, size_t count,
                                            const rd_kafka_AdminOptions_t *options,
                                            rd_kafka_queue_t *queue) {
  (void)rk, (void)groups, (void)count, (void)options, (void)queue;
  descriptions++;
}

static bool has_time(const scene *s) { return CHECK(sdm_monotonic_ms() < s->until_ms); }

static void poll_once(scene *s) {
  sdk_record r;
  int rc = sdk_member_next(s->member, 10, &r);
  CHECK(rc >= 0);
  if (rc == SDK_RECORD) CHECK_INT(r.offset, s->next[r.partition]++);
}

static void read_to(scene *s, int partition, int64_t end) {
  while (s->next[partition] < end && has_time(s)) poll_once(s);
}

static void fill_and_commit(scene *s) {
  sdk_client *c = mock_client(&s->mock, NULL, MOCK_TIMEOUT_MS);
  sdk_member *outsider = NULL;
  sdk_place places[PARTITIONS];
  for (int p = 0; p < PARTITIONS; p++) {
    mock_fill(c, "t", p, 0, RECORDS);
    places[p] = (sdk_place){.topic = "t", .partition = p, .offset = COMMIT};
  }
  CHECK_INT(sdk_member_new(c, "g", NULL, 0, "error", false, &outsider), 0);
  CHECK_INT(sdk_member_commit(outsider, places, PARTITIONS), 0);
  CHECK_INT(sdk_member_commit_poll(outsider, MOCK_LONG_MS), 1);
  sdk_member_free(outsider);
  sdk_client_close(c);
}

static void join(scene *s, const sdk_setting *settings) {
  const char *topics[] = {"t"};
  sdk_place last;
  for (int i = 0; i < FAILURES; i++) {
    rd_kafka_resp_err_t err =
        i % 2 ? RD_KAFKA_RESP_ERR_NOT_COORDINATOR : RD_KAFKA_RESP_ERR_COORDINATOR_NOT_AVAILABLE;
    rd_kafka_mock_broker_push_request_error_rtts(s->mock.cluster, 1, MOCK_COMMITTED, 1, err, 0);
  }
  /* The delay has the member polled while it waits for its assignment. */
  rd_kafka_mock_broker_push_request_error_rtts(s->mock.cluster, 1, MOCK_SYNC_GROUP, 1,
                                               RD_KAFKA_RESP_ERR_NO_ERROR, SYNC_DELAY_MS);
  s->client = mock_client(&s->mock, settings, MOCK_TIMEOUT_MS);
  CHECK_INT(sdk_member_new(s->client, "g", topics, 1, "earliest", false, &s->member), 0);
  while (!sdk_member_holds(s->member, PARTITIONS - 1, &last) && has_time(s)) poll_once(s);
}

static void check_recovery(const char *name, const char *value) {
  scene s = {.next = {COMMIT, COMMIT, SEEK, RECORDS}};
  s.until_ms = sdm_monotonic_ms() + MOCK_LONG_MS;
  mock_begin(&s.mock, 1);
  mock_topic(&s.mock, "t", PARTITIONS);
  fill_and_commit(&s);
  join(&s, (const sdk_setting[]){{name, value}, {NULL, NULL}});
  CHECK_INT(sdk_member_pause(s.member, "t", PAUSED, true), 0);
  CHECK_INT(sdk_member_seek(s.member, "t", SOUGHT, SEEK, MOCK_TIMEOUT_MS), 0);
  CHECK_INT(sdk_member_seek(s.member, "t", AT_END, RECORDS, MOCK_TIMEOUT_MS), 0);
  read_to(&s, SOUGHT, SEEK + 1);
  read_to(&s, PLAIN, RECORDS);
  CHECK_INT(mock_pending(&s.mock, MOCK_COMMITTED), 0);
  for (int p = SOUGHT; p <= AT_END; p++) {
    mock_fill(s.client, "t", p, RECORDS, RECORDS + 1);
    read_to(&s, p, RECORDS + 1);
  }
  CHECK_INT(s.next[PAUSED], COMMIT);
  CHECK_INT(sdk_member_pause(s.member, "t", PAUSED, false), 0);
  read_to(&s, PAUSED, RECORDS);
  while (sdk_member_leave(s.member, 200) == 0 && has_time(&s)) continue;
  sdk_member_free(s.member);
  sdk_client_close(s.client);
  mock_end(&s.mock);
}

TEST(an_eager_member_recovers_with_its_pauses_and_seeks) {
  check_recovery("partition.assignment.strategy", "range");
}

TEST(a_cooperative_member_recovers_with_its_pauses_and_seeks) {
  check_recovery("partition.assignment.strategy", "cooperative-sticky");
  CHECK_INT(descriptions, 0);
}

/* The protocol is generally available from librdkafka 2.12. */
TEST(a_member_of_the_consumer_protocol_recovers_with_its_pauses_and_seeks) {
  if (rd_kafka_version() >= 0x020c0000) check_recovery("group.protocol", "consumer");
}
