/* Invariant: a failure is reported as certain only if rd_kafka_commit_transaction was never called.
** librdkafka resends a commit whose response was lost, so any later error may follow a success.
**
** A call of its transactional API that timed out must be resumed before any other is made. `phase`
** records which one. The producer is kept wherever possible, since a new one would take the id back
** from a successor. */
#include "kafka/transaction/commit.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/mem.h"
#include "kafka/admin.h"
#include "kafka/inner.h"
#include "kafka/lookup.h"
#include "kafka/transaction/offsets_call.h"
#include "kafka/time_limits.h"
#include "kafka/versions.h"
#include "kafka/writes.h"

typedef enum phase { INITIALIZING, READY, UNCOMMITTED, COMMITTING, FENCED } phase;

enum { SLICE_MS = 200, PAUSE_MS = 20, LOOKUP_MS = 1000, VISIBLE_MS = 2000, INTERRUPTED = -1000 };

enum { REPORTS_EVERY = 1024 };

typedef struct failure {
  rd_kafka_resp_err_t err;
  int32_t partition;
  char topic[256]; /* of a rejected record, or empty */
  char text[300];
} failure;

struct sdk_transactor {
  phase phase;
  bool is_spent;     /* the producer must be replaced */
  bool is_forgotten; /* or expired; aborting would take the id again */
  bool has_expired;  /* the brokers have aborted its transaction, which was open for too long */
  bool is_suspect;   /* its records have timed out, perhaps on a recreated topic (versions.h) */
  int64_t began_ms;  /* of the last transaction */
  sdk_offsets_call *offsets_call; /* that has not returned */
  unsigned serial;                /* changes if `between` runs another transaction */
  unsigned generation;            /* of the client, when the producer was started */
  bool doubts_coordinator;        /* of a group, since such a call was abandoned */
  failure failure;                /* the first one */
  rd_kafka_topic_partition_list_t *written, *known_topics;
};

/* ---- failures ---- */

static int note(sdk_transactor *x, rd_kafka_resp_err_t err, const char *text) {
  if (err == RD_KAFKA_RESP_ERR_INVALID_PRODUCER_ID_MAPPING) x->is_forgotten = x->is_spent = true;
  if (!x->failure.err) {
    x->failure = (failure){.err = err};
    snprintf(x->failure.text, sizeof x->failure.text, "%s", text);
  }
  return sdk_code(err);
}

static int note_error(sdk_transactor *x, rd_kafka_error_t *error) {
  if (!error) return 0;
  int rc = note(x, rd_kafka_error_code(error), rd_kafka_error_string(error));
  rd_kafka_error_destroy(error);
  return rc;
}

/* The other errors only follow from a failure of the whole transaction. */
static void note_record(sdk_transactor *x, rd_kafka_resp_err_t err, const char *topic, int32_t p) {
  bool follows = err == RD_KAFKA_RESP_ERR__PURGE_QUEUE ||
                 err == RD_KAFKA_RESP_ERR__PURGE_INFLIGHT || err == RD_KAFKA_RESP_ERR__STATE ||
                 err == RD_KAFKA_RESP_ERR__FATAL;
  if (err == RD_KAFKA_RESP_ERR_INVALID_PRODUCER_ID_MAPPING) note(x, err, "");
  if (sdk_may_have_old_epochs(err)) x->is_suspect = true;
  if (x->failure.topic[0] || (follows && x->failure.err)) return;
  x->failure = (failure){.err = follows ? RD_KAFKA_RESP_ERR__STATE : err, .partition = p};
  if (!follows) snprintf(x->failure.topic, sizeof x->failure.topic, "%s", topic);
}

static void on_report(rd_kafka_t *rk, const rd_kafka_message_t *m, void *client) {
  sdk_transactor *x = ((sdk_client *)client)->transactor;
  const char *topic = rd_kafka_topic_name(m->rkt);
  sdk_writes_note(topic);
  rd_kafka_resp_err_t err = sdk_delivery_error(rk, m);
  if (err) {
    note_record(x, err, topic, m->partition);
    return;
  }
  rd_kafka_topic_partition_t *last =
      rd_kafka_topic_partition_list_find(x->written, topic, m->partition);
  if (!last) last = rd_kafka_topic_partition_list_add(x->written, topic, m->partition);
  if (m->offset > last->offset) last->offset = m->offset;
}

static bool is_overdue(const sdk_client *c) {
  const sdk_transactor *x = c->transactor;
  if (x->phase != UNCOMMITTED && x->phase != COMMITTING) return false;
  return sdm_monotonic_ms() - x->began_ms >= sdk_number_of(c, "transaction.timeout.ms");
}

/* The brokers also fence a producer whose transaction is overdue. Only the caller can tell whether
** there is a successor then, as after they have forgotten the id. */
static void check_fatal(sdk_client *c) {
  char text[8];
  sdk_transactor *x = c->transactor;
  rd_kafka_resp_err_t err = rd_kafka_fatal_error(c->transactional_producer, text, sizeof text);
  if (!err) return;
  bool is_fenced = err == RD_KAFKA_RESP_ERR__FENCED || err == RD_KAFKA_RESP_ERR_PRODUCER_FENCED ||
                   err == RD_KAFKA_RESP_ERR_INVALID_PRODUCER_EPOCH;
  if (is_fenced && !is_overdue(c)) {
    x->phase = FENCED;
    return;
  }
  x->is_spent = true;
  if (is_fenced) x->is_forgotten = x->has_expired = true;
}

static int report(sdk_client *c, const sdk_transaction *t, const failure *f) {
  if (c->transactor->phase == FENCED) {
    return sdm_fail(SDM_FENCED,
                    "another producer has taken over transactional_id '%.200s'; reopen the store "
                    "to take it back",
                    t->id);
  }
  if (c->transactor->has_expired) {
    return sdm_fail(SDM_TIMEOUT, "transactional_id '%.200s': it exceeded transaction.timeout.ms",
                    t->id);
  }
  if (!f->topic[0]) return sdk_fail(c, f->err, f->text, "transactional_id '%.200s'", t->id);
  if (sdk_code(f->err) == SDM_TIMEOUT) return sdk_fail(c, f->err, NULL, "append to %s", f->topic);
  return sdk_fail_delivery(c, f->err, f->topic, f->partition, false);
}

/* ---- the producer ---- */

static void clear(rd_kafka_topic_partition_list_t **list) {
  if (*list) rd_kafka_topic_partition_list_destroy(*list);
  *list = rd_kafka_topic_partition_list_new(0);
}

/* The next producer's initialization aborts the transaction. */
static void abandon_producer(sdk_client *c) {
  sdk_transactor *x = c->transactor;
  sdk_offsets_call_abandon(x->offsets_call);
  x->offsets_call = NULL;
  c->transactional_producer = NULL;
  x->phase = INITIALIZING;
  x->is_spent = x->doubts_coordinator = true;
}

/* librdkafka rejects timeouts that outlast the transaction's. */
static int start_producer(sdk_client *c, const sdk_transaction *t) {
  char record[24], request[24];
  int64_t limit_ms = sdk_number_of(c, "transaction.timeout.ms");
  int64_t record_ms = c->timeout_ms + c->transfer_extra_ms;
  int64_t request_ms =
      c->transfer_extra_ms > 0 ? sdk_transfer_request_ms(c) : sdk_number_of(c, "socket.timeout.ms");
  snprintf(record, sizeof record, "%lld", (long long)(record_ms < limit_ms ? record_ms : limit_ms));
  snprintf(request, sizeof request, "%lld",
           (long long)(request_ms < limit_ms ? request_ms : limit_ms));
  sdk_setting settings[5] = {{"transactional.id", t->id}, {"socket.timeout.ms", request}};
  sdk_setting *next = settings + 2;
  if (record_ms > limit_ms || c->transfer_extra_ms > 0)
    *next++ = (sdk_setting){"message.timeout.ms", record};
  if (t->names_partitions) *next = sdk_quiet_setting(c);
  sdk_producer_stop(&c->transactional_producer);
  sdk_transactor *x = c->transactor;
  x->phase = INITIALIZING;
  x->is_spent = x->is_forgotten = x->has_expired = x->is_suspect = false;
  x->generation = c->generation;
  clear(&x->known_topics);
  return sdk_producer_new(c, 0, on_report, settings, &c->transactional_producer);
}

void sdk_transactor_end(sdk_client *c) {
  sdk_transactor *x = c->transactor;
  if (!x) return;
  if (x->offsets_call) abandon_producer(c);
  if (c->transactional_producer && x->phase == UNCOMMITTED && !x->is_forgotten)
    sdk_taken(rd_kafka_abort_transaction(c->transactional_producer, SLICE_MS));
  sdk_producer_stop(&c->transactional_producer);
  if (x->written) rd_kafka_topic_partition_list_destroy(x->written);
  if (x->known_topics) rd_kafka_topic_partition_list_destroy(x->known_topics);
  sdm_free(x);
  c->transactor = NULL;
}

/* ---- waiting ---- */

/* Never so short that librdkafka's own thread cannot respond. */
static int left_ms(sdk_client *c, const sdk_transaction *t, int most) {
  enum { LEAST_MS = 100 };
  int64_t left = sdk_deadline(c, t->until) - sdm_monotonic_ms();
  return left > most ? most : left > LEAST_MS ? (int)left : LEAST_MS;
}

static bool is_late(sdk_client *c, const sdk_transaction *t) {
  return sdm_monotonic_ms() >= sdk_deadline(c, t->until);
}

static int run_between(sdk_client *c, const sdk_transaction *t) {
  unsigned serial = c->transactor->serial;
  t->between(t->context);
  return c->transactor->serial == serial ? 0 : INTERRUPTED;
}

/* Repeats a resumable call while its error is retriable and there is time. */
static rd_kafka_error_t *persist(sdk_client *c, const sdk_transaction *t,
                                 rd_kafka_error_t *(*call)(rd_kafka_t *, int)) {
  while (true) {
    rd_kafka_error_t *error = call(c->transactional_producer, left_ms(c, t, SDK_STOPPING_MS));
    if (!error || !rd_kafka_error_is_retriable(error) || is_late(c, t)) return error;
    rd_kafka_error_destroy(error);
    rd_kafka_poll(c->transactional_producer, PAUSE_MS);
  }
}

/* ---- phases ---- */

static int end_phase(sdk_client *c, rd_kafka_error_t *error) {
  sdk_transactor *x = c->transactor;
  if (!error)
    x->phase = READY;
  else if (x->phase == COMMITTING && rd_kafka_error_txn_requires_abort(error))
    x->phase = UNCOMMITTED;
  else if (!rd_kafka_error_is_retriable(error) && !rd_kafka_error_txn_requires_abort(error))
    x->is_spent = true;
  rd_kafka_poll(c->transactional_producer, 0);
  check_fatal(c);
  return note_error(x, error);
}

static int initialize(sdk_client *c, const sdk_transaction *t) {
  while (true) {
    rd_kafka_error_t *error =
        rd_kafka_init_transactions(c->transactional_producer, left_ms(c, t, LOOKUP_MS));
    if (!error || !rd_kafka_error_is_retriable(error) || is_late(c, t)) return end_phase(c, error);
    rd_kafka_error_destroy(error);
    rd_kafka_poll(c->transactional_producer, PAUSE_MS);
    if (run_between(c, t) < 0) return INTERRUPTED;
  }
}

/* The coordinator responds before it writes the markers that let readers see the records. */
static void await_markers(sdk_client *c, const sdk_transaction *t) {
  const rd_kafka_topic_partition_list_t *written = c->transactor->written;
  int64_t until = sdm_monotonic_ms() + left_ms(c, t, VISIBLE_MS);
  int pause_ms = 1;
  for (int i = 0; i < written->cnt;) {
    const rd_kafka_topic_partition_t *last = &written->elems[i];
    sdk_place end = {.topic = last->topic, .partition = last->partition};
    int64_t left = until - sdm_monotonic_ms();
    if (left <= 0 || sdk_ends(c, false, &end, 1, (int)left) < 0) return;
    if (end.offset > last->offset)
      i++;
    else
      sdk_client_idle(c, pause_ms++);
  }
}

static int commit(sdk_client *c, const sdk_transaction *t) {
  c->transactor->phase = COMMITTING;
  int rc = end_phase(c, persist(c, t, rd_kafka_commit_transaction));
  if (rc == 0 && !t->skips_markers) await_markers(c, t);
  return rc;
}

/* A new producer looks the group's coordinator up again, which the old one may never do. */
static int await_offsets(sdk_client *c, const sdk_transaction *t) {
  sdk_transactor *x = c->transactor;
  int64_t give_up_ms = sdm_monotonic_ms() + sdk_deadline_attempt_ms(c);
  while (!sdk_offsets_call_wait(x->offsets_call, left_ms(c, t, SLICE_MS))) {
    if (is_late(c, t) || sdm_monotonic_ms() >= give_up_ms) {
      abandon_producer(c);
      return note(x, RD_KAFKA_RESP_ERR__TIMED_OUT, "timed out sending the offsets");
    }
    if (run_between(c, t) < 0) return INTERRUPTED;
  }
  rd_kafka_error_t *error = sdk_offsets_call_finish(x->offsets_call);
  x->offsets_call = NULL;
  /* This call is not resumable, and its late response could be taken for another call's. */
  if (error && rd_kafka_error_code(error) == RD_KAFKA_RESP_ERR__TIMED_OUT) x->is_spent = true;
  return note_error(x, error);
}

/* Finishes what an earlier transaction has left. Its outcome has been reported already. */
static int settle(sdk_client *c, const sdk_transaction *t) {
  sdk_transactor *x = c->transactor;
  int rc = x->offsets_call ? await_offsets(c, t) : 0;
  if (rc == INTERRUPTED) return rc;
  if (c->transactional_producer && x->generation != c->generation) x->is_spent = true;
  if (x->phase == COMMITTING && !x->is_spent) rc = commit(c, t);
  if (x->phase == UNCOMMITTED && !x->is_spent)
    rc = end_phase(c, persist(c, t, rd_kafka_abort_transaction));
  if (x->phase == FENCED) return note(x, RD_KAFKA_RESP_ERR__FENCED, "");
  if (rc < 0 && !x->is_spent) return rc;
  x->failure = (failure){0};
  /* A mere suspicion must not take the id from a successor that the caller cannot detect. */
  if (x->is_suspect && t->restart != SDK_UNLESS_FORGOTTEN) x->is_spent = true;
  if (x->is_spent && t->restart != SDK_ALWAYS && (x->is_forgotten || t->restart == SDK_NEVER)) {
    return sdm_fail(SDM_RESYNC, "transactional_id '%.200s' must be taken again", t->id);
  }
  rc = x->is_spent || !c->transactional_producer ? start_producer(c, t) : 0;
  return rc == 0 && x->phase == INITIALIZING ? initialize(c, t) : rc;
}

/* A producer keeps asking for the id, which may have a successor by the time that it succeeds. */
static int replace_producer(sdk_client *c, const sdk_transaction *t) {
  if (c->transactor->offsets_call) abandon_producer(c);
  int rc = start_producer(c, t);
  if (rc == 0) rc = initialize(c, t);
  if (rc == 0 || rc == INTERRUPTED) return rc;
  sdk_producer_stop(&c->transactional_producer);
  c->transactor->is_spent = true;
  return rc;
}

/* Until librdkafka knows a topic, records with a partition overtake those without one. */
static void look_up(sdk_client *c, const sdk_transaction *t, const char *topic) {
  rd_kafka_topic_partition_list_t *known = c->transactor->known_topics;
  if (rd_kafka_topic_partition_list_find(known, topic, 0)) return;
  rd_kafka_topic_partition_list_add(known, topic, 0);
  sdk_refresh(c->transactional_producer, topic, left_ms(c, t, LOOKUP_MS));
}

static int send_record(sdk_client *c, const sdk_transaction *t, size_t i) {
  rd_kafka_t *rk = c->transactional_producer;
  sdk_record r;
  int rc = t->record_at(t->context, i, &r);
  if (rc < 0) return rc;
  look_up(c, t, r.topic);
  rd_kafka_resp_err_t err = sdk_produce(rk, r.topic, NULL, &r, NULL);
  int64_t since = 0;
  for (bool is_first = true; err && !is_late(c, t); is_first = false) {
    bool is_dated = is_first ? sdk_may_be_dated(err) : sdk_client_settles(c, sdk_code(err), &since);
    if (!is_dated && err != RD_KAFKA_RESP_ERR__QUEUE_FULL) break;
    if (is_dated) sdk_refresh(rk, r.topic, left_ms(c, t, LOOKUP_MS));
    rd_kafka_poll(rk, PAUSE_MS);
    err = sdk_produce(rk, r.topic, NULL, &r, NULL);
  }
  if (!err) return 0;
  sdk_headers_free(r.headers);
  if (err == RD_KAFKA_RESP_ERR__QUEUE_FULL) err = RD_KAFKA_RESP_ERR__TIMED_OUT_QUEUE;
  note_record(c->transactor, err, r.topic, r.partition);
  return sdk_code(err);
}

static int flush(sdk_client *c, const sdk_transaction *t) {
  sdk_transactor *x = c->transactor;
  while (rd_kafka_flush(c->transactional_producer, left_ms(c, t, SLICE_MS)) && !x->failure.err) {
    if (is_late(c, t))
      return note(x, RD_KAFKA_RESP_ERR__TIMED_OUT, "timed out sending the records");
    if (run_between(c, t) < 0) return INTERRUPTED;
  }
  return sdk_code(x->failure.err);
}

static int send_offsets(sdk_client *c, const sdk_transaction *t, const sdk_offsets *o) {
  sdk_transactor *x = c->transactor;
  rd_kafka_consumer_group_metadata_t *member = NULL;
  size_t name_size = strlen(o->member) + 1;
  int rc = note_error(x, rd_kafka_consumer_group_metadata_read(&member, o->member + name_size,
                                                               o->member_size - name_size));
  if (rc < 0) return rc;
  rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new((int)o->count);
  for (size_t i = 0; rc == 0 && i < o->count; i++) rc = sdk_add_place(list, &o->places[i]);
  if (rc < 0) {
    rd_kafka_consumer_group_metadata_destroy(member);
    rd_kafka_topic_partition_list_destroy(list);
    return rc;
  }
  rc = sdk_offsets_call_start(c->transactional_producer, list, member, left_ms(c, t, INT32_MAX),
                              &x->offsets_call);
  return rc < 0 ? rc : await_offsets(c, t);
}

static int send_all(sdk_client *c, const sdk_transaction *t) {
  sdk_transactor *x = c->transactor;
  x->phase = UNCOMMITTED;
  x->began_ms = sdm_monotonic_ms();
  int rc = note_error(x, rd_kafka_begin_transaction(c->transactional_producer));
  for (size_t i = 0, unsent = 0; rc == 0 && i < t->record_count; i++) {
    /* batch.size is fixed when the producer starts, so only a flush can end a batch sooner. */
    size_t size = t->batch_bytes > 0 ? t->size_at(t->context, i) : 0;
    if ((unsent += size) > t->batch_bytes) rc = flush(c, t), unsent = size;
    if (rc == 0) rc = send_record(c, t, i);
    /* Taking the reports frees their records while that memory is still cached. */
    if (i % REPORTS_EVERY == REPORTS_EVERY - 1) rd_kafka_poll(c->transactional_producer, 0);
  }
  if (rc == 0) rc = flush(c, t);
  for (size_t i = 0; rc == 0 && i < t->offsets_count; i++) rc = send_offsets(c, t, &t->offsets[i]);
  return rc;
}

/* In a failed transaction, every call but abort returns the cause. */
static void find_cause(sdk_client *c) {
  sdk_transactor *x = c->transactor;
  rd_kafka_poll(c->transactional_producer, 0);
  if (x->failure.err != RD_KAFKA_RESP_ERR__STATE) return;
  x->failure.err = RD_KAFKA_RESP_ERR_NO_ERROR;
  note_error(x, rd_kafka_begin_transaction(c->transactional_producer));
}

static void abort_failed(sdk_client *c, const sdk_transaction *t) {
  sdk_transactor *x = c->transactor;
  if (x->phase != UNCOMMITTED) return;
  find_cause(c);
  if (x->is_forgotten) return;
  failure cause = x->failure;
  end_phase(c, persist(c, t, rd_kafka_abort_transaction));
  x->failure = cause;
}

/* A record that a broker rejected leaves a gap in the sequence numbers, which fails the next
** transaction there. Partitions also forget an idle producer. The abort repairs both. A record that
** has timed out has had nearly all of the time. */
static bool may_repeat(const sdk_transactor *x) {
  int code = sdk_code(x->failure.err);
  if (code == 0 || x->phase == FENCED) return false;
  if (x->is_forgotten || sdk_is_transient_io(x->failure.err)) return true;
  return code == SDM_UNAVAILABLE || (code == SDM_TIMEOUT && !x->failure.topic[0]);
}

/* An abandoned producer keeps its threads, so one outage must not cost a producer for each attempt.
** Unlike that call, this request can be given up. */
static int check_coordinator(sdk_client *c, const sdk_transaction *t) {
  sdk_request *request = NULL;
  int64_t give_up_ms = sdm_monotonic_ms() + sdk_deadline_attempt_ms(c);
  int rc = sdk_group_commits(c, t->offsets[0].member, &request);
  while (rc == 0 && !is_late(c, t) && sdm_monotonic_ms() < give_up_ms)
    rc = sdk_request_poll(request, left_ms(c, t, SLICE_MS));
  if (rc == 0) rc = sdk_request_give_up(request);
  sdk_request_free(request);
  c->transactor->doubts_coordinator = sdk_is_outage(rc);
  if (!c->transactor->doubts_coordinator) return 0;
  return note(c->transactor, RD_KAFKA_RESP_ERR__WAIT_COORD, "the group's coordinator is down");
}

static int prepare(sdk_client *c, const sdk_transaction *t) {
  sdk_transactor *x = c->transactor;
  x->failure = (failure){0};
  int rc = t->restart == SDK_NOW ? replace_producer(c, t) : settle(c, t);
  if (rc == 0 && x->doubts_coordinator && t->offsets_count > 0) rc = check_coordinator(c, t);
  if (rc < 0) return rc;
  clear(&x->written);
  rc = send_all(c, t);
  if (rc < 0 && rc != INTERRUPTED) abort_failed(c, t);
  return rc;
}

/* Without a noted failure, the thread's message is set already. */
static int fail(sdk_client *c, const sdk_transaction *t, int rc) {
  if (rc == INTERRUPTED) return sdm_fail(SDM_BUSY, "a hook has run another transaction");
  return c->transactor->failure.err ? report(c, t, &c->transactor->failure) : rc;
}

int sdk_transaction_commit(sdk_client *c, const sdk_transaction *t, bool *is_unknown) {
  if (!c->transactor) c->transactor = sdm_calloc(1, sizeof *c->transactor);
  sdk_transactor *x = c->transactor;
  if (!x) return sdm_no_memory();
  x->serial++;
  int rc = prepare(c, t);
  while (rc < 0 && rc != INTERRUPTED && may_repeat(x) && !is_late(c, t)) {
    sdk_client_idle(c, PAUSE_MS);
    rc = run_between(c, t);
    if (rc == 0) rc = prepare(c, t);
  }
  if (rc < 0) return sdm_fail_within(fail(c, t, rc), "the transaction was not committed: ");
  rc = commit(c, t);
  *is_unknown = rc < 0;
  if (rc < 0) abort_failed(c, t);
  if (rc < 0) return sdm_fail_within(fail(c, t, rc), "the transaction may have been committed: ");
  return sdk_well(c);
}

bool sdk_transaction_written(const sdk_client *c, size_t i, sdk_place *out) {
  const rd_kafka_topic_partition_list_t *written = c->transactor->written;
  if (i >= (size_t)written->cnt) return false;
  const rd_kafka_topic_partition_t *last = &written->elems[i];
  *out = (sdk_place){.topic = last->topic, .partition = last->partition, .offset = last->offset};
  return true;
}
