/* Invariant: there is room for a report of each record that is under way. So a report, which comes inside rd_kafka_poll, always finds a place. */
#include "kafka/pipeline.h"

#include <string.h>

#include "base/mem.h"
#include "kafka/append.h"
#include "kafka/inner.h"
#include "kafka/versions.h"
#include "kafka/writes.h"

/* What was appended to. Making the handle anew for each record would take the lock that librdkafka's threads contend for. */
typedef struct target {
  struct target *next;
  rd_kafka_topic_t *handle;               /* NULL: none of this producer yet */
  char name[];
} target;

struct sdk_pipeline {
  sdk_client *client;
  target *targets;
  sdk_report *reports;                    /* [first, end) are there */
  size_t first, end, capacity, under_way;
  uint64_t bytes, bytes_max;              /* in flight; queue.buffering.max.kbytes */
  unsigned added;
  bool is_suspect;                        /* the producer is replaced once it has no record in flight */
};

/* librdkafka counts only values against queue.buffering.max.kbytes, so the bound is enforced here. */
static uint64_t size_of(const sdk_record *r) {
  enum { LENGTH_BYTES = 2 };              /* an empty header is not free */
  uint64_t size = (uint64_t)((r->key_size > 0 ? r->key_size : 0) + (r->value_size > 0 ? r->value_size : 0));
  sdk_header h;
  for (size_t i = 0; r->headers && sdk_header_at(r->headers, i, &h); i++) {
    size += LENGTH_BYTES + strlen(h.name) + (uint64_t)(h.value_size > 0 ? h.value_size : 0);
  }
  return size;
}

/* ---- reports ---- */

static const char *name_of(const sdk_pipeline *p, const char *topic) {
  for (const target *t = p->targets; t; t = t->next) {
    if (strcmp(t->name, topic) == 0) return t->name;
  }
  return "?";
}

static void reported(rd_kafka_t *rk, const rd_kafka_message_t *m, void *opaque) {
  sdk_pipeline *p = ((sdk_client *)opaque)->pipeline;
  sdk_report *r = &p->reports[p->end++];
  sdk_record record;
  sdk_writes_note(rd_kafka_topic_name(m->rkt));
  sdk_record_of(m, &record);
  p->bytes -= size_of(&record);
  p->under_way--;
  *r = (sdk_report){ .number = (uint32_t)((uintptr_t)m->_private / SDK_TAGS), .partition = m->partition, .offset = m->offset };
  r->err = sdk_delivery_error(rk, m);
  if (!r->err) return;
  if (sdk_may_have_old_epochs(m->err)) p->is_suspect = true;
  r->topic = name_of(p, rd_kafka_topic_name(m->rkt));
  r->maybe = rd_kafka_message_status(m) != RD_KAFKA_MSG_STATUS_NOT_PERSISTED;
}

static int make_room(sdk_pipeline *p) {
  enum { LEAST = 1024 };
  if (p->first == p->end) p->first = p->end = 0;
  size_t needed = p->end + p->under_way + 1;
  if (needed <= p->capacity) return 0;
  size_t capacity = 2 * needed > LEAST ? 2 * needed : LEAST;
  sdk_report *grown = sdm_realloc(p->reports, capacity * sizeof *grown);
  if (!grown) return sdm_no_memory();
  p->reports = grown;
  p->capacity = capacity;
  return 0;
}

size_t sdk_pipeline_reports(const sdk_client *c) { return c->pipeline ? c->pipeline->end - c->pipeline->first : 0; }

bool sdk_pipeline_peek(const sdk_client *c, sdk_report *out) {
  const sdk_pipeline *p = c->pipeline;
  if (!p || p->first == p->end) return false;
  *out = p->reports[p->first];
  return true;
}

bool sdk_pipeline_next(sdk_client *c, sdk_report *out) {
  if (!sdk_pipeline_peek(c, out)) return false;
  c->pipeline->first++;
  if (!out->err) sdk_well(c);
  return true;
}

/* Brokers take or refuse what travels together as a whole. */
int sdk_report_fail(sdk_client *c, const sdk_report *r) {
  int code = sdk_fail_delivery(c, r->err, r->topic, r->partition, r->maybe);
  if (code == SDM_TOO_LARGE) return sdm_fail_within(code, "the record or its batch (limited by the option batch.size): ");
  if (code == SDM_INVALID_RECORD || code == SDM_INVALID_TIMESTAMP) return sdm_fail_within(code, "the record or another in its batch: ");
  return code;
}

/* ---- the producer ---- */

static void drop_handles(sdk_pipeline *p) {
  for (target *t = p->targets; t; t = t->next) {
    if (t->handle) rd_kafka_topic_destroy(t->handle);
    t->handle = NULL;
  }
}

static void stop(sdk_pipeline *p) {
  if (!p->client->pipeline_producer) return;
  drop_handles(p);
  sdk_producer_stop(&p->client->pipeline_producer);
}

/* As with that of append, one that cannot go on is replaced by another. */
static int get_ready(sdk_client *c) {
  char text[8];
  if (!c->pipeline && !(c->pipeline = sdm_calloc(1, sizeof *c->pipeline))) return sdm_no_memory();
  sdk_pipeline *p = c->pipeline;
  p->client = c;
  if (p->client->pipeline_producer && rd_kafka_fatal_error(p->client->pipeline_producer, text, sizeof text)) stop(p);
  if (p->is_suspect && p->under_way == 0) stop(p);
  if (p->client->pipeline_producer) return 0;
  p->is_suspect = false;
  p->bytes = 0;
  p->bytes_max = 1024 * (uint64_t)sdk_number_of(c, "queue.buffering.max.kbytes");
  return sdk_producer_new(c, 0, reported, NULL, &p->client->pipeline_producer);
}

static int add_target(sdk_pipeline *p, const char *topic, target **out) {
  size_t size = strlen(topic) + 1;
  target *t = sdm_calloc(1, sizeof *t + size);
  if (!t) return sdm_no_memory();
  memcpy(t->name, topic, size);
  t->next = p->targets;
  p->targets = *out = t;
  return 0;
}

static int find_target(sdk_client *c, const char *topic, target **out) {
  sdk_pipeline *p = c->pipeline;
  target *t = p->targets;
  while (t && strcmp(t->name, topic) != 0) t = t->next;
  int rc = t ? 0 : add_target(p, topic, &t);
  if (rc == 0 && !t->handle) t->handle = rd_kafka_topic_new(p->client->pipeline_producer, topic, NULL);
  *out = t;
  if (rc < 0 || t->handle) return rc;
  return sdm_fail(SDM_MISUSE, "topic '%.300s': librdkafka rejects its name", topic);
}

/* ---- handing over ---- */

static rd_kafka_resp_err_t enqueue(sdk_pipeline *p, target *t, const sdk_record *record, void *opaque) {
  uint64_t size = size_of(record);
  if (p->bytes + size > p->bytes_max) return RD_KAFKA_RESP_ERR__QUEUE_FULL;
  rd_kafka_resp_err_t err = sdk_produce(p->client->pipeline_producer, t->name, t->handle, record, opaque);
  if (!err) p->bytes += size;
  return err;
}

/* What was acknowledged makes room. */
static rd_kafka_resp_err_t produce(sdk_pipeline *p, target *t, const sdk_record *record, uint32_t number) {
  void *opaque = (void *)((uintptr_t)number * SDK_TAGS);
  rd_kafka_resp_err_t err = enqueue(p, t, record, opaque);
  if (err != RD_KAFKA_RESP_ERR__QUEUE_FULL) return err;
  rd_kafka_poll(p->client->pipeline_producer, 0);
  return enqueue(p, t, record, opaque);
}

static int hand_over(sdk_client *c, target *t, const sdk_record *record, uint32_t number) {
  enum { LOOK_MS = 1000 };
  rd_kafka_resp_err_t err = produce(c->pipeline, t, record, number);
  if (sdk_may_be_dated(err)) {
    sdk_refresh_topic(c, t->name);
    err = produce(c->pipeline, t, record, number);
  }
  if (!err) return 0;
  if (size_of(record) > c->pipeline->bytes_max) {
    return sdm_fail(SDM_TOO_LARGE, "append to %s: the record is larger than queue.buffering.max.kbytes", t->name);
  }
  if (err == RD_KAFKA_RESP_ERR__QUEUE_FULL) return sdm_fail(SDM_BUSY, "append to %s: producer queue is full; call store:deliver() and retry", t->name);
  return sdk_fail_at(c, err, "append to ", t->name, record->partition, LOOK_MS);
}

int sdk_pipeline_add(sdk_client *c, const char *topic, const sdk_record *record, uint32_t number) {
  enum { LOOK_EVERY = 64 };               /* a look costs as much as handing a record over */
  target *t;
  int rc = sdk_check_timestamp(record->timestamp);
  if (rc == 0) rc = get_ready(c);
  if (rc == 0) rc = find_target(c, topic, &t);
  if (rc == 0) rc = make_room(c->pipeline);
  if (rc == 0) rc = hand_over(c, t, record, number);
  if (rc < 0) {
    sdk_headers_free(record->headers);
    return rc;
  }
  c->pipeline->under_way++;
  if (++c->pipeline->added % LOOK_EVERY == 0) rd_kafka_poll(c->pipeline_producer, 0);
  return 0;
}

/* ---- waiting ---- */

void sdk_pipeline_poll(sdk_client *c, int slice_ms, bool hurry) {
  sdk_pipeline *p = c->pipeline;
  if (!p || !p->client->pipeline_producer || p->under_way == 0) return;
  if (hurry) rd_kafka_flush(p->client->pipeline_producer, slice_ms);         /* which fetches nothing when it is not to wait */
  rd_kafka_poll(p->client->pipeline_producer, hurry || p->first < p->end ? 0 : slice_ms);
}

void sdk_pipeline_give_up(sdk_client *c) {
  if (c->pipeline) stop(c->pipeline);
}

void sdk_pipeline_drain(sdk_client *c) {
  if (c->pipeline && c->pipeline->under_way > 0) rd_kafka_flush(c->pipeline_producer, (int)c->timeout_ms);
}

void sdk_pipeline_end(sdk_client *c) {
  sdk_pipeline *p = c->pipeline;
  if (!p) return;
  stop(p);
  c->pipeline = NULL;
  for (target *t = p->targets, *next; t; t = next) {
    next = t->next;
    sdm_free(t);
  }
  sdm_free(p->reports);
  sdm_free(p);
}
