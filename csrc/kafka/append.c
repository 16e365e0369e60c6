/* Invariant: an append lives until its holder has let go of it and no record of it is under way. Reports come inside rd_kafka_poll, so on the
** client's thread.
*/
#include "kafka/append.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "kafka/inner.h"
#include "kafka/versions.h"
#include "kafka/writes.h"

enum { LINGER_MS = 5 };

struct sdk_append {
  sdk_client *client;
  rd_kafka_t *producer;
  rd_kafka_topic_t *handle;               /* between sdk_append_begin_many and sdk_append_end_many */
  int kind;                               /* of its producer */
  bool lingers;                           /* records wait for a flush */
  bool held;                              /* by the caller */
  int64_t until;                          /* the caller's patience */
  size_t under_way, delivered;
  sdk_appended result;
  rd_kafka_resp_err_t err;                /* of the first that failed */
  int32_t failed;                         /* its partition; below 0: it had none yet */
  bool maybe;                             /* a record is in the log, or may be */
  bool cut_short;                         /* by sdk_never_resend */
  char topic[];
};

/* ---- reports ---- */

static void end_if_over(sdk_append *a) {
  if (a->held || a->under_way > 0) return;
  sdk_client_release(a->client);
  sdm_free(a);
}

/* A denied InitProducerId is a fatal error, which purges the queue and rejects further records. */
static rd_kafka_resp_err_t cause_of(rd_kafka_t *producer, rd_kafka_resp_err_t err) {
  if (err != RD_KAFKA_RESP_ERR__PURGE_QUEUE && err != RD_KAFKA_RESP_ERR__FATAL) return err;
  char text[8];
  rd_kafka_resp_err_t fatal = rd_kafka_fatal_error(producer, text, sizeof text);
  return sdk_code(fatal) == SDM_UNAUTHORIZED ? fatal : err;
}

rd_kafka_resp_err_t sdk_delivery_error(rd_kafka_t *producer, const rd_kafka_message_t *m) {
  return !m->err && m->offset < 0 ? SDK_UNCONFIRMED : cause_of(producer, m->err);
}

static void note_delivery(sdk_append *a, const rd_kafka_message_t *m) {
  if (a->delivered == 0 || m->offset < a->result.first) a->result.first = m->offset;
  if (a->delivered == 0 || m->offset > a->result.last) a->result.last = m->offset;
  a->result.partition = m->partition;
  a->delivered++;
}

static void sdk_reported(rd_kafka_t *rk, const rd_kafka_message_t *message, void *opaque) {
  sdk_append *a = sdk_opaque_of(message);
  (void)opaque;
  a->under_way--;
  sdk_writes_note(rd_kafka_topic_name(message->rkt));
  rd_kafka_resp_err_t err = sdk_delivery_error(rk, message);
  if (!err) note_delivery(a, message);
  else if (!a->err) {
    a->err = err;
    a->failed = message->partition;
  }
  a->maybe = a->maybe || rd_kafka_message_status(message) != RD_KAFKA_MSG_STATUS_NOT_PERSISTED;
  end_if_over(a);
}

/* ---- handing over ---- */

void sdk_never_resend(sdk_client *c) { c->never_resends = true; }

/* Trouble of before is none of the next append's, nor that which a new producer has with addresses where no broker is. */
static void get_acquainted(sdk_client *c, rd_kafka_t *producer, const char *topic) {
  if (!c->acquainted) sdk_refresh(producer, topic, (int)(c->timeout_ms / 16));
  c->acquainted = true;
  rd_kafka_poll(producer, 0);
}

static int new_append(sdk_client *c, const char *topic, int kind, sdk_append **out) {
  rd_kafka_t *producer;
  int rc = sdk_producer(c, kind, &producer);
  if (rc < 0) return rc;
  if (c->never_resends) get_acquainted(c, producer, topic);
  size_t size = strlen(topic) + 1;
  sdk_append *a = sdm_calloc(1, sizeof *a + size);
  if (!a) return sdm_no_memory();
  memcpy(a->topic, topic, size);
  a->client = c;
  a->producer = producer;
  a->kind = kind;
  a->held = true;
  a->until = sdm_monotonic_ms() + c->timeout_ms;
  sdk_client_hold(c);
  *out = a;
  return 0;
}

int sdk_append_new(sdk_client *c, const char *topic, int codec, sdk_append **out) { return new_append(c, topic, codec, out); }

int sdk_append_new_batch(sdk_client *c, const char *topic, int codec, sdk_append **out) {
  return new_append(c, topic, SDK_CODECS + codec, out);
}

/* Without a handle, each record looks the topic up under the producer's write lock. That still works if this fails. */
void sdk_append_begin_many(sdk_append *a) { a->handle = rd_kafka_topic_new(a->producer, a->topic, NULL); }

void sdk_append_end_many(sdk_append *a) {
  if (a->handle) rd_kafka_topic_destroy(a->handle);
  a->handle = NULL;
}

/* Only a flush ends the lingering. It also waits for the records of other appends, so it lasts no longer than lingering would. */
static void serve(sdk_append *a, int wait_ms) {
  if (a->lingers && wait_ms > 0) rd_kafka_flush(a->producer, wait_ms < LINGER_MS ? wait_ms : LINGER_MS);
  else rd_kafka_poll(a->producer, wait_ms);
  if (!a->client->never_resends) a->lingers = false;
}

rd_kafka_resp_err_t sdk_produce(rd_kafka_t *producer, const char *topic, rd_kafka_topic_t *handle, const sdk_record *r, void *opaque) {
  rd_kafka_headers_t *headers = (rd_kafka_headers_t *)(uintptr_t)r->headers;
  rd_kafka_vu_t vus[] = {
    { .vtype = RD_KAFKA_VTYPE_TOPIC, .u.cstr = topic },
    { .vtype = RD_KAFKA_VTYPE_PARTITION, .u.i32 = r->partition < 0 ? RD_KAFKA_PARTITION_UA : r->partition },
    { .vtype = RD_KAFKA_VTYPE_MSGFLAGS, .u.i = RD_KAFKA_MSG_F_COPY },
    { .vtype = RD_KAFKA_VTYPE_KEY, .u.mem = { r->key_size < 0 ? NULL : (void *)(uintptr_t)r->key, r->key_size < 0 ? 0 : (size_t)r->key_size } },
    { .vtype = RD_KAFKA_VTYPE_VALUE, .u.mem = { r->value_size < 0 ? NULL : (void *)(uintptr_t)r->value, r->value_size < 0 ? 0 : (size_t)r->value_size } },
    { .vtype = RD_KAFKA_VTYPE_TIMESTAMP, .u.i64 = r->timestamp },
    { .vtype = RD_KAFKA_VTYPE_OPAQUE, .u.ptr = (void *)((uintptr_t)opaque + r->partitioner) },
    { .vtype = RD_KAFKA_VTYPE_HEADERS, .u.headers = headers },
  };
  if (handle) vus[0] = (rd_kafka_vu_t){ .vtype = RD_KAFKA_VTYPE_RKT, .u.rkt = handle };
  size_t count = sizeof vus / sizeof *vus - (headers ? 0 : 1);
  return cause_of(producer, sdk_taken(rd_kafka_produceva(producer, vus, count)));
}

static rd_kafka_resp_err_t produce(sdk_append *a, const sdk_record *r) { return sdk_produce(a->producer, a->topic, a->handle, r, a); }

bool sdk_may_be_dated(rd_kafka_resp_err_t err) {
  int code = sdk_code(err);
  return code == SDM_UNKNOWN_TOPIC || code == SDM_UNKNOWN_PARTITION || code == SDM_UNAUTHORIZED;
}

/* A topic that was made, or grew, or may be written to, since the producer asked for it is asked for again: once, and as long as brokers may differ. */
static rd_kafka_resp_err_t produce_known(sdk_append *a, const sdk_record *r) {
  enum { TURN_MS = 20 };
  rd_kafka_resp_err_t err = produce(a, r);
  if (!sdk_may_be_dated(err)) return err;
  int64_t since = 0;
  while (true) {
    sdk_refresh_topic(a->client, a->topic);
    err = produce(a, r);
    if (!sdk_client_settles(a->client, sdk_code(err), &since)) return err;
    rd_kafka_poll(a->producer, TURN_MS);
  }
}

enum { LOOK_MS = 1000 };                  /* for what is missing */

/* One that could not go on was replaced meanwhile, and has reported all that it had under way. */
static int refresh_producer(sdk_append *a) {
  if (a->client->closed) return sdm_fail(SDM_CLOSED, "the store is closed");
  a->producer = a->client->producers[a->kind];
  return 0;
}

int sdk_check_timestamp(int64_t ms) {
  if (ms == 0) return sdm_fail(SDM_UNSUPPORTED, "a timestamp of 0 cannot be sent: librdkafka replaces it with the current time");
  if (ms < -1) return sdm_fail(SDM_INVALID_TIMESTAMP, "timestamp %lld: must be 0 or more, or -1 for none", (long long)ms);
  return 0;
}

int sdk_append_add(sdk_append *a, const sdk_record *record) {
  enum { TURN_MS = 20 };
  int rc = sdk_check_timestamp(record->timestamp);
  if (rc == 0) rc = refresh_producer(a);
  if (rc < 0) {
    sdk_headers_free(record->headers);
    return rc;
  }
  rd_kafka_resp_err_t err = produce_known(a, record);
  while (err == RD_KAFKA_RESP_ERR__QUEUE_FULL && sdm_monotonic_ms() < a->until) {
    serve(a, TURN_MS);
    err = produce(a, record);
  }
  if (!err) {
    a->under_way++;
    a->lingers = a->kind >= SDK_CODECS;
    return 0;
  }
  sdk_headers_free(record->headers);
  if (err == RD_KAFKA_RESP_ERR__QUEUE_FULL) err = RD_KAFKA_RESP_ERR__TIMED_OUT_QUEUE;
  return sdk_fail_at(a->client, err, "append to ", a->topic, record->partition, LOOK_MS);
}

/* ---- waiting ---- */

int sdk_fail_uncertain(int code) { return sdm_fail_within(code, "the record may be in the log: "); }

/* The code does not decide: a broker can reject the retry of a record that it has already written. */
static int may_be_there(int code, bool maybe) { return maybe ? sdk_fail_uncertain(code) : code; }

/* A record queued just as librdkafka removes a deleted topic's partition fails with _DESTROY. */
static int fail_record(sdk_client *c, rd_kafka_resp_err_t err, const char *topic, int32_t partition) {
  if (err == SDK_UNCONFIRMED) {
    return sdk_fail(c, err, "the broker has confirmed only later records",
                    "append to %s-%d", topic, (int)partition);
  }
  if (err == RD_KAFKA_RESP_ERR__DESTROY && !c->closed) err = RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC;
  int code = sdk_fail_at(c, err, "append to ", topic, partition, LOOK_MS);
  return err == RD_KAFKA_RESP_ERR__FATAL ? sdm_fail_cause(code, true) : code;      /* the producer is replaced */
}

int sdk_fail_delivery(sdk_client *c, rd_kafka_resp_err_t err, const char *topic, int32_t partition, bool maybe) {
  return may_be_there(fail_record(c, err, topic, partition), maybe);
}

static int failure(sdk_append *a) {
  int code = fail_record(a->client, a->err, a->topic, a->failed);
  int64_t left = a->until - sdm_monotonic_ms();
  if (code != SDM_TIMEOUT || a->failed < 0 || left < 1) return code;
  int known = sdk_fail_by_replicas(a->client, "append to ", a->topic, a->failed, left < LOOK_MS ? (int)left : LOOK_MS);
  return known < 0 ? known : fail_record(a->client, a->err, a->topic, a->failed);
}

static void drop_producer(sdk_append *a) {
  sdk_producer_stop(&a->client->producers[a->kind]);
  a->client->acquainted = false;
}

/* The producer goes: its sequence numbers have a gap. */
static int fail_cut_short(sdk_append *a) {
  drop_producer(a);
  return may_be_there(sdk_fail(a->client, RD_KAFKA_RESP_ERR__TRANSPORT, NULL, "append to topic '%s'", a->topic), true);
}

/* After SDM_UNAVAILABLE, that caller would assume that the first records are those in the log. */
static int fail_with_gap(sdk_append *a) {
  return sdk_fail_uncertain(
      sdm_fail(SDM_IO, "append to %s-%d: the broker has skipped records", a->topic, (int)a->failed));
}

static int verdict(sdk_append *a, sdk_appended *out) {
  if (a->cut_short && a->err == RD_KAFKA_RESP_ERR__PURGE_QUEUE) return fail_cut_short(a);
  if (a->err == SDK_UNCONFIRMED && a->client->never_resends) return fail_with_gap(a);
  if (sdk_may_have_old_epochs(a->err)) drop_producer(a);
  if (a->err) return may_be_there(failure(a), a->maybe);
  *out = a->result;
  sdk_well(a->client);
  return 1;
}

/* What is on its way is waited for: its answer tells, or it comes back to the queue. */
static void take_reports(sdk_append *a, int wait_ms) {
  unsigned troubles = a->client->troubles;
  serve(a, wait_ms);
  a->cut_short = a->cut_short || (a->client->never_resends && a->client->troubles != troubles);
  bool is_hopeless = a->cut_short || sdk_has_new_certificate(a->client);
  if (is_hopeless) rd_kafka_purge(a->producer, RD_KAFKA_PURGE_F_QUEUE);
}

int sdk_append_poll(sdk_append *a, int slice_ms, sdk_appended *out) {
  int64_t until = sdm_monotonic_ms() + slice_ms;
  while (a->under_way > 0) {
    int64_t left = until - sdm_monotonic_ms();
    take_reports(a, left > 0 ? (int)left : 0);
    if (left <= 0 && a->under_way > 0) return 0;
  }
  return verdict(a, out);
}

void sdk_append_free(sdk_append *a) {
  if (!a) return;
  a->held = false;
  end_if_over(a);
}

/* An idempotent producer that met what it cannot go on from, such as a log that was cut, is replaced by another. While the caller waits no
** other record can come, so only those for batches linger, until the batch is complete: else its first records would each take a request. */
int sdk_producer(sdk_client *c, int kind, rd_kafka_t **out) {
  static const sdk_setting at_once[] = { { "linger.ms", "0" }, { NULL, NULL } };
  static const sdk_setting lingering[] = { { "linger.ms", "5" }, { NULL, NULL } };   /* LINGER_MS */
  static const sdk_setting until_flushed[] = { { "linger.ms", "10000" }, { NULL, NULL } };
  const sdk_setting *for_batches = c->never_resends ? until_flushed : lingering;
  char text[8];
  rd_kafka_t *rk = c->producers[kind];
  bool is_outdated = c->producer_generations[kind] != c->generation;
  c->producer_generations[kind] = c->generation;
  if (rk && (is_outdated || rd_kafka_fatal_error(rk, text, sizeof text))) {
    sdk_producer_stop(&c->producers[kind]);
  }
  int rc = c->producers[kind] ? 0 : sdk_producer_new(c, kind % SDK_CODECS, sdk_reported, kind < SDK_CODECS ? at_once : for_batches, &c->producers[kind]);
  if (rc == 0) *out = c->producers[kind];
  return rc;
}

void sdk_start_round_robin(sdk_client *c, unsigned first) { c->first_turn = first; }
