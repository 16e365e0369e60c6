/* A transaction gets a producer ready, sends its records and offsets, and commits. The first two
** steps are repeated after a transient failure. transactor.h has the producer's states.
**
** Invariant: a failure is reported as certain only if rd_kafka_commit_transaction was never called.
** librdkafka resends a commit whose response was lost, so any later error may follow a success. */
#include "kafka/transaction/commit.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/mem.h"
#include "kafka/admin.h"
#include "kafka/lookup.h"
#include "kafka/time_limits.h"
#include "kafka/transaction/transactor.h"

enum {
  SLICE_MS = 200,   /* of a wait, before the caller's hook runs */
  PAUSE_MS = 20,    /* before a call or an attempt is repeated */
  LOOKUP_MS = 1000, /* for one request for metadata or a producer id */
  VISIBLE_MS = 2000 /* for the markers of a commit */
};

/* One call of sdk_transaction_commit. */
typedef struct run {
  sdk_client *client;
  sdk_transactor *transactor;
  const sdk_transaction *transaction;
  unsigned serial; /* the transactor's, when the call began */
} run;

static rd_kafka_t *producer(const run *r) { return r->client->transactional_producer; }

/* ---- waiting ---- */

static bool is_late(const run *r) {
  return sdm_monotonic_ms() >= sdk_deadline(r->client, r->transaction->until);
}

/* Returns the time until the deadline, up to `most_ms`. It is never so short that librdkafka's own
** thread cannot respond. */
static int left_ms(const run *r, int most_ms) {
  enum { LEAST_MS = 100 };
  int64_t left = sdk_deadline(r->client, r->transaction->until) - sdm_monotonic_ms();
  return left > most_ms ? most_ms : (int)sdm_max(left, LEAST_MS);
}

/* Whether the caller's hook has run another transaction. That one has taken the producer over, so
** this run must end without touching it. */
static bool is_interrupted(const run *r) { return r->transactor->serial != r->serial; }

/* Runs the caller's hook. Returns SDM_BUSY if that has interrupted the run. */
static int run_hook(const run *r) {
  r->transaction->between(r->transaction->context);
  return is_interrupted(r) ? SDM_BUSY : 0;
}

/* Whether a call that ends a phase is resumed after this result. If so, it frees the error and
** pauses. */
static bool resumes(const run *r, rd_kafka_error_t *error) {
  if (!error || !rd_kafka_error_is_retriable(error) || is_late(r)) return false;
  rd_kafka_error_destroy(error);
  rd_kafka_poll(producer(r), PAUSE_MS);
  return true;
}

/* ---- ending a phase ---- */

/* Takes the transactional id, which fences any earlier producer and aborts its transaction. */
static int initialize(const run *r) {
  SDM_ASSERT(r->transactor->phase == SDK_PHASE_INITIALIZING);
  while (true) {
    rd_kafka_error_t *error = rd_kafka_init_transactions(producer(r), left_ms(r, LOOKUP_MS));
    if (!resumes(r, error)) return sdk_transactor_end_phase(r->client, error);
    int rc = run_hook(r);
    if (rc < 0) return rc;
  }
}

/* Commits or aborts, as `call` does. The hook does not run meanwhile. */
static int end_transaction(const run *r, rd_kafka_error_t *(*call)(rd_kafka_t *, int)) {
  while (true) {
    rd_kafka_error_t *error = call(producer(r), left_ms(r, SDK_STOPPING_MS));
    if (!resumes(r, error)) return sdk_transactor_end_phase(r->client, error);
  }
}

/* Waits, for a limited time, until readers can see the committed records. The coordinator responds
** before it writes the markers that reveal them. */
static void await_markers(const run *r) {
  const rd_kafka_topic_partition_list_t *written = r->transactor->written;
  int64_t until = sdm_monotonic_ms() + left_ms(r, VISIBLE_MS);
  int pause_ms = 1;
  for (int i = 0; i < written->cnt; i++) {
    const rd_kafka_topic_partition_t *last = &written->elems[i];
    while (true) {
      sdk_place end = {.topic = last->topic, .partition = last->partition};
      int64_t left = until - sdm_monotonic_ms();
      if (left <= 0 || sdk_ends(r->client, false, &end, 1, (int)left) < 0) return;
      if (end.offset > last->offset) break;
      sdk_client_idle(r->client, pause_ms++);
    }
  }
}

/* Commits the open transaction, or resumes its commit. */
static int commit(const run *r) {
  sdk_transactor *x = r->transactor;
  SDM_ASSERT(x->phase == SDK_PHASE_OPEN || x->phase == SDK_PHASE_COMMITTING);
  x->phase = SDK_PHASE_COMMITTING;
  int rc = end_transaction(r, rd_kafka_commit_transaction);
  if (rc == 0 && !r->transaction->skips_markers) await_markers(r);
  return rc;
}

/* The error __STATE only says that the transaction has failed. This replaces it with the cause,
** which every call but an abort then returns. */
static void find_cause(const run *r) {
  sdk_transactor *x = r->transactor;
  rd_kafka_poll(producer(r), 0);
  if (x->failure.err != RD_KAFKA_RESP_ERR__STATE) return;
  x->failure.err = RD_KAFKA_RESP_ERR_NO_ERROR;
  sdk_transactor_note_error(x, rd_kafka_begin_transaction(producer(r)));
}

/* Aborts a transaction that has failed, if it is still open. The failure to report stays that of
** the transaction; an abort that fails is resumed by the next one. */
static void abort_if_open(const run *r) {
  sdk_transactor *x = r->transactor;
  if (x->phase != SDK_PHASE_OPEN || x->health == SDK_FENCED) return;
  find_cause(r);
  if (x->health >= SDK_FORGOTTEN) return;
  sdk_transaction_failure cause = x->failure;
  (void)end_transaction(r, rd_kafka_abort_transaction);
  x->failure = cause;
}

/* ---- sending records ---- */

/* Has the producer look a topic up once. Until librdkafka knows it, records with a partition would
** overtake those without one. */
static void look_up(const run *r, const char *topic) {
  rd_kafka_topic_partition_list_t *known = r->transactor->known_topics;
  if (rd_kafka_topic_partition_list_find(known, topic, 0)) return;
  rd_kafka_topic_partition_list_add(known, topic, 0);
  sdk_refresh(producer(r), topic, left_ms(r, LOOKUP_MS));
}

/* Queues a record. It tries again while the queue is full, or while the producer's metadata may
** merely be outdated. The first such error always earns a refresh, and a later one only while a new
** topic may still be spreading among the brokers. */
static rd_kafka_resp_err_t produce(const run *r, sdk_record *record) {
  rd_kafka_resp_err_t err = sdk_produce(producer(r), record->topic, NULL, record, NULL);
  int64_t missing_since_ms = 0;
  for (bool is_first = true; err && !is_late(r); is_first = false) {
    bool is_outdated = is_first ? sdk_may_be_dated(err)
                                : sdk_client_settles(r->client, sdk_code(err), &missing_since_ms);
    if (!is_outdated && err != RD_KAFKA_RESP_ERR__QUEUE_FULL) break;
    if (is_outdated) sdk_refresh(producer(r), record->topic, left_ms(r, LOOKUP_MS));
    rd_kafka_poll(producer(r), PAUSE_MS);
    err = sdk_produce(producer(r), record->topic, NULL, record, NULL);
  }
  return err == RD_KAFKA_RESP_ERR__QUEUE_FULL ? RD_KAFKA_RESP_ERR__TIMED_OUT_QUEUE : err;
}

static int send_record(const run *r, size_t i) {
  sdk_record record;
  int rc = r->transaction->record_at(r->transaction->context, i, &record);
  if (rc < 0) return rc;
  look_up(r, record.topic);
  rd_kafka_resp_err_t err = produce(r, &record);
  if (!err) return 0;
  sdk_headers_free(record.headers);
  sdk_transactor_note_record(r->transactor, err, record.topic, record.partition);
  return sdk_code(err);
}

/* Waits until the brokers have acknowledged all queued records, or one has failed. */
static int flush(const run *r) {
  sdk_transactor *x = r->transactor;
  while (rd_kafka_flush(producer(r), left_ms(r, SLICE_MS)) && !x->failure.err) {
    if (is_late(r)) {
      return sdk_transactor_note(x, RD_KAFKA_RESP_ERR__TIMED_OUT, "timed out sending the records");
    }
    int rc = run_hook(r);
    if (rc < 0) return rc;
  }
  return sdk_code(x->failure.err);
}

static int send_records(const run *r) {
  enum { REPORTS_EVERY = 1024 };
  const sdk_transaction *t = r->transaction;
  size_t unflushed_bytes = 0;
  for (size_t i = 0; i < t->record_count; i++) {
    /* batch.size is fixed when the producer starts, so only a flush can end a batch sooner. */
    size_t size = t->batch_bytes > 0 ? t->size_at(t->context, i) : 0;
    if (unflushed_bytes + size > t->batch_bytes) {
      int rc = flush(r);
      if (rc < 0) return rc;
      unflushed_bytes = 0;
    }
    unflushed_bytes += size;
    int rc = send_record(r, i);
    if (rc < 0) return rc;
    /* Taking the reports frees their records while that memory is still cached. */
    if ((i + 1) % REPORTS_EVERY == 0) rd_kafka_poll(producer(r), 0);
  }
  return flush(r);
}

/* ---- sending offsets ---- */

/* Waits for the offsets call. If that takes too long it abandons the producer, because a new one
** looks the group's coordinator up again, which the old one may never do. */
static int await_offsets(const run *r) {
  sdk_transactor *x = r->transactor;
  int64_t give_up_ms = sdm_monotonic_ms() + sdk_deadline_attempt_ms(r->client);
  while (!sdk_offsets_call_wait(x->offsets_call, left_ms(r, SLICE_MS))) {
    if (is_late(r) || sdm_monotonic_ms() >= give_up_ms) {
      sdk_transactor_abandon(r->client);
      return sdk_transactor_note(x, RD_KAFKA_RESP_ERR__TIMED_OUT, "timed out sending the offsets");
    }
    int rc = run_hook(r);
    if (rc < 0) return rc;
  }
  rd_kafka_error_t *error = sdk_offsets_call_finish(x->offsets_call);
  x->offsets_call = NULL;
  /* This call is not resumable, and its late response could be taken for another call's. */
  if (error && rd_kafka_error_code(error) == RD_KAFKA_RESP_ERR__TIMED_OUT) {
    sdk_transactor_worsen(x, SDK_SPENT);
  }
  return sdk_transactor_note_error(x, error);
}

/* Adds the offsets of one group to the transaction. */
static int send_offsets(const run *r, const sdk_offsets *o) {
  rd_kafka_consumer_group_metadata_t *member = NULL;
  size_t name_size = strlen(o->member) + 1; /* librdkafka's metadata follows the group's name. */
  rd_kafka_error_t *error = rd_kafka_consumer_group_metadata_read(&member, o->member + name_size,
                                                                  o->member_size - name_size);
  int rc = sdk_transactor_note_error(r->transactor, error);
  if (rc < 0) return rc;
  rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new((int)o->count);
  for (size_t i = 0; rc == 0 && i < o->count; i++) rc = sdk_add_place(list, &o->places[i]);
  if (rc < 0) {
    rd_kafka_consumer_group_metadata_destroy(member);
    rd_kafka_topic_partition_list_destroy(list);
    return rc;
  }
  rc = sdk_offsets_call_start(producer(r), list, member, left_ms(r, INT32_MAX),
                              &r->transactor->offsets_call);
  return rc < 0 ? rc : await_offsets(r);
}

/* Fails while the coordinator of the first group is down. An offsets call would hang then, and each
** call that hangs costs a producer, whose threads remain. Unlike that call, this request can be
** given up. */
static int check_coordinator(const run *r) {
  sdk_transactor *x = r->transactor;
  sdk_request *request = NULL;
  int64_t give_up_ms = sdm_monotonic_ms() + sdk_deadline_attempt_ms(r->client);
  int rc = sdk_group_commits(r->client, r->transaction->offsets[0].member, &request);
  while (rc == 0 && !is_late(r) && sdm_monotonic_ms() < give_up_ms) {
    rc = sdk_request_poll(request, left_ms(r, SLICE_MS));
  }
  if (rc == 0) rc = sdk_request_give_up(request);
  sdk_request_free(request);
  x->doubts_coordinator = sdk_is_outage(rc);
  if (!x->doubts_coordinator) return 0;
  return sdk_transactor_note(x, RD_KAFKA_RESP_ERR__WAIT_COORD, "the group's coordinator is down");
}

/* ---- getting a producer ready ---- */

/* Finishes the calls that an earlier transaction has left, as far as the producer is able to. The
** outcome of that transaction has been reported already. */
static int finish_previous(const run *r) {
  sdk_transactor *x = r->transactor;
  int rc = x->offsets_call ? await_offsets(r) : 0;
  if (is_interrupted(r)) return rc;
  bool has_old_certificates = producer(r) && x->generation != r->client->generation;
  if (has_old_certificates) sdk_transactor_worsen(x, SDK_SPENT);
  if (x->phase == SDK_PHASE_COMMITTING && x->health < SDK_SPENT) rc = commit(r);
  if (x->phase == SDK_PHASE_OPEN && x->health < SDK_SPENT) {
    rc = end_transaction(r, rd_kafka_abort_transaction);
  }
  return rc;
}

/* Whether the caller lets a producer that cannot continue be replaced. */
static bool may_replace(const run *r) {
  sdk_restart restart = r->transaction->restart;
  if (restart == SDK_UNLESS_FORGOTTEN) return r->transactor->health < SDK_FORGOTTEN;
  return restart != SDK_NEVER;
}

/* Gets the present producer ready, or a new one if that is necessary and allowed. */
static int reuse_producer(const run *r) {
  sdk_transactor *x = r->transactor;
  int rc = finish_previous(r);
  if (is_interrupted(r)) return rc;
  if (x->health == SDK_FENCED) return sdk_transactor_note(x, RD_KAFKA_RESP_ERR__FENCED, "");
  if (rc < 0 && x->health < SDK_SPENT) return rc;
  x->failure = (sdk_transaction_failure){0};

  /* A new producer takes the id from any successor. So a suspect one is replaced only if the caller
  ** can detect a successor, which a caller with SDK_UNLESS_FORGOTTEN cannot. With SDK_NEVER,
  ** spending it leads to SDM_RESYNC below. */
  if (x->health == SDK_SUSPECT && r->transaction->restart != SDK_UNLESS_FORGOTTEN) {
    sdk_transactor_worsen(x, SDK_SPENT);
  }
  bool is_spent = x->health >= SDK_SPENT;
  if (is_spent && !may_replace(r)) {
    return sdm_fail(SDM_RESYNC, "transactional_id '%.200s' must be taken again",
                    r->transaction->id);
  }
  if (is_spent || !producer(r)) {
    rc = sdk_transactor_start(r->client, r->transaction);
    if (rc < 0) return rc;
  }
  return x->phase == SDK_PHASE_INITIALIZING ? initialize(r) : 0;
}

/* Gets a new producer ready, for SDK_NOW. One that fails is stopped, since it would keep asking for
** the id, which may have a successor by the time that it succeeds. */
static int replace_producer(const run *r) {
  if (r->transactor->offsets_call) sdk_transactor_abandon(r->client);
  int rc = sdk_transactor_start(r->client, r->transaction);
  if (rc == 0) rc = initialize(r);
  if (rc == 0 || is_interrupted(r)) return rc;
  sdk_producer_stop(&r->client->transactional_producer);
  sdk_transactor_worsen(r->transactor, SDK_SPENT);
  return rc;
}

/* ---- the transaction ---- */

/* Does everything but the commit. After a failure, nothing of this attempt can be committed. */
static int attempt(const run *r) {
  const sdk_transaction *t = r->transaction;
  sdk_transactor *x = r->transactor;
  x->failure = (sdk_transaction_failure){0};
  int rc = t->restart == SDK_NOW ? replace_producer(r) : reuse_producer(r);
  if (rc == 0 && x->doubts_coordinator && t->offsets_count > 0) rc = check_coordinator(r);
  if (rc < 0) return rc;

  rc = sdk_transactor_begin(r->client);
  if (rc == 0) rc = send_records(r);
  for (size_t i = 0; rc == 0 && i < t->offsets_count; i++) rc = send_offsets(r, &t->offsets[i]);
  if (rc < 0 && !is_interrupted(r)) abort_if_open(r);
  return rc;
}

/* Whether another attempt may succeed after the noted failure. */
static bool may_repeat(const run *r) {
  const sdk_transactor *x = r->transactor;
  int code = sdk_code(x->failure.err);
  if (is_interrupted(r) || code == 0 || x->health == SDK_FENCED) return false;
  if (x->health >= SDK_FORGOTTEN) return true; /* reuse_producer decides. */
  /* A record that a broker has rejected leaves a gap in the sequence numbers, which fails the next
  ** transaction there. Partitions also forget an idle producer. */
  bool is_repaired_by_abort = sdk_is_transient_io(x->failure.err);
  if (is_repaired_by_abort) return true;
  /* A record that has timed out, unlike a call, has had nearly all of the time. */
  if (code == SDM_TIMEOUT) return !x->failure.topic[0];
  return code == SDM_UNAVAILABLE;
}

/* Sets the thread's message for the failure `rc`, and returns the code for the caller. */
static int explain(const run *r, int rc) {
  if (is_interrupted(r)) return sdm_fail(SDM_BUSY, "a hook has run another transaction");
  if (!r->transactor->failure.err) return rc; /* A failure that was not noted has its message. */
  return sdk_transactor_report(r->client, r->transaction->id);
}

int sdk_transaction_commit(sdk_client *c, const sdk_transaction *t, bool *is_unknown) {
  if (!c->transactor) c->transactor = sdm_calloc(1, sizeof *c->transactor);
  if (!c->transactor) return sdm_no_memory();
  const run r = {c, c->transactor, t, .serial = ++c->transactor->serial};
  int rc = attempt(&r);
  while (rc < 0 && may_repeat(&r) && !is_late(&r)) {
    sdk_client_idle(c, PAUSE_MS);
    rc = run_hook(&r);
    if (rc == 0) rc = attempt(&r);
  }
  if (rc < 0) return sdm_fail_within(explain(&r, rc), "the transaction was not committed: ");

  rc = commit(&r);
  *is_unknown = rc < 0;
  if (rc == 0) return sdk_well(c);
  abort_if_open(&r);
  return sdm_fail_within(explain(&r, rc), "the transaction may have been committed: ");
}

bool sdk_transaction_written(const sdk_client *c, size_t i, sdk_place *out) {
  const rd_kafka_topic_partition_list_t *written = c->transactor->written;
  if (i >= (size_t)written->cnt) return false;
  const rd_kafka_topic_partition_t *last = &written->elems[i];
  *out = (sdk_place){.topic = last->topic, .partition = last->partition, .offset = last->offset};
  return true;
}

void sdk_transactor_end(sdk_client *c) {
  sdk_transactor *x = c->transactor;
  if (!x) return;
  if (x->offsets_call) sdk_transactor_abandon(c);
  if (c->transactional_producer && x->phase == SDK_PHASE_OPEN && x->health < SDK_FORGOTTEN) {
    sdk_taken(rd_kafka_abort_transaction(c->transactional_producer, SLICE_MS));
  }
  sdk_producer_stop(&c->transactional_producer);
  if (x->written) rd_kafka_topic_partition_list_destroy(x->written);
  if (x->known_topics) rd_kafka_topic_partition_list_destroy(x->known_topics);
  sdm_free(x);
  c->transactor = NULL;
}
