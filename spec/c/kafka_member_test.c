/* Members of consumer groups over librdkafka's mock cluster (mock.h): what is theirs, where they stand, commits, and ends at any moment.
**
** A coordinator waits three seconds for a group's first members. So the members that the tests need join at once, a group each; every test takes one.
*/
#include "mock.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"
#include "kafka/member.h"
#include "test.h"

#define ERR(name) RD_KAFKA_RESP_ERR_##name

enum { IN_0 = 10, IN_1 = 5 };
enum { FROM_THE_BEGINNING, WITHOUT_COMMIT, FOR_COMMITS, FOR_METADATA, TOO_LATE, FOR_SEEKS, TO_SHARE, MEMBERS };        /* who takes which */

typedef struct entry {                     /* a member of a group of its own, that reads a topic of its own: two partitions with so many records */
  char group[16], topic[16];
  sdk_client *c;
  sdk_member *m;
} entry;

static struct {
  mock m;
  entry entries[MEMBERS];
  bool taken[MEMBERS];
} yard;

static int64_t far(void) { return sdm_monotonic_ms() + MOCK_LONG_MS; }

/* ---- joining ---- */

/* A group that has members waits for a second less than they may be silent before it takes others in, which must be more than the first ones waited. */
static const sdk_setting quick[] = { { "session.timeout.ms", "4500" }, { "heartbeat.interval.ms", "100" }, { NULL, NULL } };
/* Who meets a broker that stands still gives it up soon. */
static const sdk_setting hasty[] = { { "session.timeout.ms", "4500" }, { "heartbeat.interval.ms", "100" }, { "socket.timeout.ms", "1000" }, { NULL, NULL } };

static sdk_member *new_member(sdk_client *c, const entry *of, const char *reset) {
  sdk_member *m = NULL;
  const char *topics[] = { of->topic };
  CHECK_INT(sdk_member_new(c, of->group, topics, 1, reset, false, &m), 0);
  return m;
}

/* librdkafka's main thread logs a seek before it answers, so this stands in for a busy machine. */
static void delay_seeks(const rd_kafka_t *rk, int level, const char *facility, const char *line) {
  (void)rk, (void)level, (void)facility;
  if (strstr(line, ": Seek ")) usleep(50000);
}

static void make_seeks_slow(sdk_client *c) {
  CHECK_INT(rd_kafka_conf_set(c->conf, "debug", "topic", NULL, 0), RD_KAFKA_CONF_OK);
  rd_kafka_conf_set_log_cb(c->conf, delay_seeks);
}

static void enter(entry *e, int i) {
  snprintf(e->group, sizeof e->group, "g%d", i);
  snprintf(e->topic, sizeof e->topic, "t%d", i);
  mock_topic(&yard.m, e->topic, 2);
  e->c = mock_client(&yard.m, i == FOR_COMMITS ? hasty : quick, MOCK_TIMEOUT_MS);
  if (i == FOR_SEEKS) make_seeks_slow(e->c);
  e->m = new_member(e->c, e, i == WITHOUT_COMMIT ? "error" : "earliest");
  mock_fill(e->c, e->topic, 0, 0, IN_0);
  mock_fill(e->c, e->topic, 1, 0, IN_1);
}

static void open_yard(void) {
  sdk_record r;
  int joined = 0;
  bool told[MEMBERS] = { false };
  mock_begin(&yard.m, 1);
  for (int i = 0; i < MEMBERS; i++) enter(&yard.entries[i], i);
  for (int64_t until = far(); joined < MEMBERS && sdm_monotonic_ms() < until;) {
    for (int i = 0; i < MEMBERS; i++) {
      if (!told[i] && sdk_member_next(yard.entries[i].m, 10, &r) == SDK_ASSIGNED) told[i] = ++joined > 0;
    }
  }
  CHECK_INT(joined, MEMBERS);
}

static entry *take(int which) {
  if (!yard.m.cluster) open_yard();
  yard.taken[which] = true;
  return &yard.entries[which];
}

static void end(entry *e) {
  for (int64_t until = far(); sdk_member_leave(e->m, 200) == 0 && sdm_monotonic_ms() < until;) {}
  sdk_member_free(e->m);
  sdk_client_close(e->c);
}

__attribute__((destructor)) static void close_yard(void) {
  if (!yard.m.cluster) return;
  for (int i = 0; i < MEMBERS; i++) {
    if (yard.taken[i]) continue;
    sdk_member_free(yard.entries[i].m);
    sdk_client_close(yard.entries[i].c);
  }
  rd_kafka_mock_cluster_destroy(yard.m.cluster);
  rd_kafka_destroy(yard.m.host);
}

/* ---- what comes ---- */

static int next(sdk_member *m, sdk_record *r) {
  int rc = SDK_NOTHING;
  for (int64_t until = far(); rc == SDK_NOTHING && sdm_monotonic_ms() < until;) rc = sdk_member_next(m, 200, r);
  return rc;
}

/* The next record of a partition, whatever comes of the others in between. */
static int64_t next_of(sdk_member *m, int32_t partition) {
  sdk_record r;
  for (int64_t until = far(); sdm_monotonic_ms() < until;) {
    int rc = next(m, &r);
    if (!CHECK(rc >= 0)) printf("%s\n", sdm_errmsg());
    if (rc < 0) return rc;
    if (rc == SDK_RECORD && r.partition == partition) return r.offset;
  }
  return -1;
}

static int held(const sdk_member *m) {
  sdk_place p;
  int count = 0;
  while (sdk_member_holds(m, (size_t)count, &p)) count++;
  return count;
}

static int commit(sdk_member *m, const sdk_place *places, size_t count) {
  int rc = sdk_member_commit(m, places, count);
  for (int64_t until = far(); rc == 0 && sdm_monotonic_ms() < until;) rc = sdk_member_commit_poll(m, 200);
  return rc;
}

/* -1: none; below that: the failure. */
static int64_t committed(entry *e, int32_t partition) {
  sdk_place p = { .topic = e->topic, .partition = partition };
  int rc = sdk_member_committed(e->m, &p, 5000);
  if (rc == 1) sdm_free((void *)(uintptr_t)p.metadata);
  return rc == 1 ? p.offset : rc == 0 ? -1 : rc - 1;
}

/* ---- tests ---- */

TEST(a_member_alone_has_all_partitions_from_their_beginning) {
  entry *e = take(FROM_THE_BEGINNING);
  sdk_record r;
  int64_t expected[2] = { 0, 0 };
  int ends = 0;
  CHECK(sdk_member_joined(e->m));
  CHECK_INT(held(e->m), 2);
  CHECK_INT(sdk_member_epoch(e->m), 1);
  while (ends < 2) {
    int rc = next(e->m, &r);
    if (!CHECK(rc == SDK_RECORD || rc == SDK_END)) break;
    CHECK_STR(r.topic, e->topic);
    CHECK_INT(r.offset, expected[r.partition]);
    if (rc == SDK_RECORD) expected[r.partition]++;
    else ends++;
  }
  CHECK(expected[0] == IN_0 && expected[1] == IN_1);
  end(e);
}

TEST(without_a_commit_a_member_may_be_told_so) {
  entry *e = take(WITHOUT_COMMIT);
  sdk_record r;
  CHECK_INT(next(e->m, &r), SDM_OFFSET_OUT_OF_RANGE);
  CHECK_STR(r.topic, e->topic);
  int32_t partition = r.partition;
  CHECK_INT(next(e->m, &r), SDM_OFFSET_OUT_OF_RANGE);
  CHECK_INT(r.partition, 1 - partition);
  CHECK_INT(sdk_member_seek(e->m, e->topic, 0, 2, 5000), 0);
  CHECK_INT(sdk_member_seek(e->m, e->topic, 1, 1, 5000), 0);   /* which leaves the first where it was sought */
  int64_t first[2] = { -1, -1 };
  while (first[0] < 0 || first[1] < 0) {
    int rc = next(e->m, &r);                                    /* the one that was sought later may have failed again meanwhile */
    if (!CHECK(rc == SDK_RECORD || rc == SDK_END || rc == SDM_OFFSET_OUT_OF_RANGE)) break;
    if (rc > 0 && first[r.partition] < 0) first[r.partition] = r.offset;
  }
  CHECK(first[0] == 2 && first[1] == 1);
  end(e);
}

TEST(commits_are_kept_as_they_were_given) {
  entry *e = take(FOR_COMMITS);
  sdk_place p = { .topic = e->topic, .partition = 0 };
  CHECK_INT(committed(e, 0), -1);
  CHECK_INT(sdk_member_commit_poll(e->m, 0), 1);               /* nothing is under way */
  const sdk_place places[] = { { e->topic, "where it was", 0, 12, 4 }, { e->topic, NULL, 1, 0, 2 } };
  CHECK_INT(commit(e->m, places, 2), 1);
  CHECK_INT(sdk_member_committed(e->m, &p, 5000), 1);
  CHECK_INT(p.offset, 4);
  CHECK_BYTES(p.metadata, p.metadata_size, "where it was", 12);
  sdm_free((void *)(uintptr_t)p.metadata);
  CHECK_INT(committed(e, 1), 2);
  int none = 0;
  sdm_set_allocator(test_short_memory, &none);
  CHECK_INT(sdk_member_committed(e->m, &p, 5000), SDM_NO_MEMORY);
  sdm_set_allocator(NULL, NULL);
  /* all of them or none: one is not its own */
  const sdk_place others[] = { { e->topic, NULL, 0, 0, 9 }, { "other", NULL, 0, 0, 9 } };
  CHECK_INT(sdk_member_commit(e->m, others, 2), SDM_FENCED);
  CHECK(mock_says("other-0 is not assigned to this consumer"));
  CHECK_INT(committed(e, 0), 4);
  /* the coordinator has not heard of a topic that exists */
  for (int i = 0; i < 10; i++) rd_kafka_mock_push_request_errors(yard.m.cluster, MOCK_COMMIT, 1, RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART);
  CHECK_INT(commit(e->m, places, 2), SDM_UNAVAILABLE);
  rd_kafka_mock_clear_request_errors(yard.m.cluster, MOCK_COMMIT);
  /* one that is begun gives up on another: its answer is not the next one's */
  mock_stall(&yard.m, MOCK_COMMIT);
  CHECK_INT(sdk_member_commit(e->m, &places[0], 1), 0);
  CHECK(mock_met(&yard.m, MOCK_COMMIT));
  CHECK_INT(sdk_member_commit_poll(e->m, 0), 0);
  CHECK_INT(sdk_member_commit(e->m, &places[1], 1), 0);
  CHECK_INT(sdk_member_commit_poll(e->m, 0), 0);
  sdk_member_free(e->m);                                       /* with it under way, until its broker has been silent for socket.timeout.ms */
  sdk_client_close(e->c);
}

TEST(metadata_that_librdkafka_cannot_give_back_is_refused) {
  entry *e = take(FOR_METADATA);
  const sdk_place place = { e->topic, "a\0b", 0, 3, 4 };
  CHECK_INT(commit(e->m, &place, 1), SDM_UNSUPPORTED);
  CHECK(mock_says("metadata with a zero byte"));
  CHECK_INT(committed(e, 0), -1);
  end(e);
}

TEST(a_commit_that_comes_too_late_is_fenced) {
  entry *e = take(TOO_LATE);
  const sdk_place place = { e->topic, NULL, 0, 0, 3 };
  CHECK_INT(rd_kafka_mock_broker_push_request_error_rtts(yard.m.cluster, 1, MOCK_COMMIT, 1, ERR(REBALANCE_IN_PROGRESS), 0), 0);
  CHECK_INT(commit(e->m, &place, 1), SDM_FENCED);
  CHECK(mock_says("commit: "));
  CHECK_INT(committed(e, 0), -1);
  end(e);
}

TEST(seeks_and_pauses_are_of_one_partition) {
  entry *e = take(FOR_SEEKS);
  sdk_record r;
  CHECK_INT(next_of(e->m, 0), 0);
  CHECK_INT(sdk_member_seek(e->m, e->topic, 0, 7, 5000), 0);
  CHECK_INT(next_of(e->m, 0), 7);
  CHECK_INT(sdk_member_pause(e->m, e->topic, 1, true), 0);
  CHECK_INT(sdk_member_seek(e->m, e->topic, 0, 5, 5000), 0);
  for (int64_t offset = 5; offset < IN_0; offset++) {
    if (!CHECK_INT(next(e->m, &r), SDK_RECORD)) break;
    CHECK(r.partition == 0 && r.offset == offset);
  }
  CHECK_INT(sdk_member_pause(e->m, e->topic, 1, false), 0);
  CHECK_INT(sdk_member_seek(e->m, e->topic, 1, 4, 5000), 0);
  CHECK_INT(next_of(e->m, 1), 4);
  CHECK_INT(sdk_member_seek(e->m, "other", 0, 0, 5000), SDM_FENCED);
  CHECK_INT(sdk_member_pause(e->m, e->topic, 2, true), SDM_FENCED);
  CHECK_INT(sdk_member_look(e->m, 5000), 0);
  sdk_client_close(e->c);                                      /* which the member outlives */
  sdk_member_free(e->m);
}

/* Takes what comes next, and notes in *first the first record since something was assigned. */
static void poll_first(sdk_member *m, int64_t *first) {
  sdk_record r;
  int rc = sdk_member_next(m, 20, &r);
  if (rc == SDK_ASSIGNED) *first = -1;
  if (rc == SDK_RECORD && *first < 0) *first = r.offset;
}

/* Until each has a partition, and has read from it. On a busy machine the coordinator may divide them more than once. */
static bool share(entry *e, sdk_member *second, int64_t first[2]) {
  first[0] = first[1] = -1;
  for (int64_t until = far(); sdm_monotonic_ms() < until;) {
    poll_first(e->m, &first[0]);
    poll_first(second, &first[1]);
    if (held(e->m) == 1 && held(second) == 1 && first[0] >= 0 && first[1] >= 0) return true;
  }
  return false;
}

TEST(a_second_member_takes_its_share_and_begins_at_the_commit) {
  entry *e = take(TO_SHARE);
  sdk_place mine, his;
  int64_t first[2];
  const sdk_place places[] = { { e->topic, NULL, 0, 0, 6 }, { e->topic, NULL, 1, 0, 3 } };
  CHECK_INT(commit(e->m, places, 2), 1);
  unsigned epoch = sdk_member_epoch(e->m);
  sdk_member *second = new_member(e->c, e, "earliest");
  CHECK(!sdk_member_joined(second));
  CHECK(share(e, second, first));
  CHECK(sdk_member_epoch(e->m) != epoch);
  CHECK(sdk_member_holds(e->m, 0, &mine) && sdk_member_holds(second, 0, &his) && mine.partition != his.partition);
  CHECK_INT(sdk_member_seek(e->m, e->topic, his.partition, 0, 5000), SDM_FENCED);
  CHECK_INT(sdk_member_commit(e->m, &places[his.partition], 1), SDM_FENCED);
  CHECK_INT(first[0], places[mine.partition].offset);
  CHECK_INT(first[1], places[his.partition].offset);
  for (int64_t until = far(); sdk_member_leave(second, 50) == 0 && sdm_monotonic_ms() < until;) {}
  CHECK_INT(sdk_member_leave(second, 0), 1);                   /* it has left */
  sdk_member_free(second);
  end(e);
}

TEST(members_and_clients_end_in_any_order) {
  mock m;
  entry e = { .group = "g", .topic = "t" };
  mock_begin(&m, 1);
  mock_topic(&m, "t", 1);
  for (int i = 0; i < 3; i++) {
    sdk_record r;
    sdk_client *c = mock_client(&m, quick, MOCK_TIMEOUT_MS);
    sdk_member *member = new_member(c, &e, "earliest");
    if (i > 0) CHECK_INT(sdk_member_next(member, 0, &r), SDK_NOTHING);
    if (i == 1) sdk_client_close(c);
    if (i == 2) CHECK(sdk_member_leave(member, 0) >= 0);
    sdk_member_free(member);
    if (i != 1) sdk_client_close(c);
  }
  sdk_member_free(NULL);
  mock_end(&m);
}
