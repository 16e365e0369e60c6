/* topic:append and topic:append_batch. Records are copied by librdkafka before anything of Lua runs again. */
#include "base/mem.h"
#include "lua_kafka/sdkl.h"
#include "os/host.h"

typedef struct sdkl_append {
  sdml_object object;
  int64_t until;                          /* its time */
  sdk_append *append;
  uint32_t forks;
} sdkl_append;

static void end_append(sdkl_append *a) {
  sdk_append *append = a->append;
  a->append = NULL;
  if (append && a->forks == sdm_fork_count()) sdk_append_free(append);
}

static int append_gc(lua_State *L) {
  end_append(sdml_self(L, SDKL_APPEND));
  return 0;
}

static sdkl_append *new_append(lua_State *L) {
  sdkl_append *a = sdml_new(L, sizeof *a, SDKL_APPEND, 1);
  a->forks = sdm_fork_count();
  return a;
}

void sdkl_open_append(lua_State *L) {
  static const luaL_Reg methods[] = { { NULL, NULL } }, meta[] = { { "__gc", append_gc }, { NULL, NULL } };
  sdml_class(L, SDKL_APPEND, methods, meta);
}

/* ---- records ---- */

static int copy_headers(const sdm_record *r, sdk_headers **out) {
  const uint8_t *p = r->headers, *end = p + r->headers_size;
  sdm_header h;
  sdk_headers *headers = sdk_headers_new((size_t)r->header_count);
  int rc = headers ? 0 : sdm_no_memory();
  while (rc == 0 && p && p < end) {
    p = sdm_header_decode(p, end, &h);
    if (p) rc = sdk_headers_add(headers, h.name, h.name_size, h.value, h.value_size);
  }
  if (rc < 0) sdk_headers_free(headers);
  else *out = headers;
  return rc;
}

int sdkl_record_of(const sdkl_topic *t, const sdm_record *r, int32_t partition, sdk_record *out) {
  sdk_headers *headers = NULL;
  int rc = r->header_count > 0 ? copy_headers(r, &headers) : 0;
  if (rc < 0) return rc;
  *out = (sdk_record){
    .partition = partition == SDM_ANY_PARTITION ? SDK_ANY_PARTITION : partition, .timestamp = r->timestamp,
    .key = r->key, .key_size = r->key_size, .value = r->value, .value_size = r->value_size, .headers = headers, .partitioner = t->partitioner,
  };
  return 0;
}

size_t sdkl_size_limit(void *topic, sdm_codec codec) {
  const sdkl_topic *t = topic;
  if (!t->name || !t->store->client || sdkl_writable(t->store) < 0) return SIZE_MAX;
  return sdk_record_size_limit(t->store->client, t->name, (int)codec);
}

static int add(const sdkl_topic *t, sdk_append *a, const sdm_record *r, int32_t partition) {
  sdk_record record;
  int rc = sdkl_record_of(t, r, partition, &record);
  return rc < 0 ? rc : sdk_append_add(a, &record);
}

/* ---- waiting for the reports ---- */

static int wait_for_reports(lua_State *L, sdkl_store *s, sdkl_append *a, sdk_appended *out) {
  int rc;
  do rc = sdk_append_poll(a->append, (int)sdml_slice(a->until), out); while (sdkl_goes_on(L, s, rc, a->until));
  if (rc == 0) rc = sdk_client_no_answer(s->client, "append", "timed out; the record may be in the log, or may reach it later");
  return rc;
}

static int begin(sdkl_topic *t, sdkl_append *a, int codec, bool is_batch) {
  int rc = sdkl_writable(t->store);
  a->until = sdkl_patience(t->store);
  return rc < 0 ? rc : (is_batch ? sdk_append_new_batch : sdk_append_new)(t->store->client, t->name, codec, &a->append);
}

/* The results of a failure, if it is one: taken before the append goes, which may fail in its turn. */
static int end(lua_State *L, sdkl_append *a, int rc) {
  int pushed = rc < 0 ? sdml_fail(L, rc) : 0;
  end_append(a);
  return pushed;
}

sdkl_topic *sdkl_timed_topic(lua_State *L, int64_t *now) {
  sdkl_topic *t = sdkl_topic_self(L);
  *now = sdml_now(L, 1, &t->store->plain);
  return t->store->plain.has_clock ? sdkl_topic_self(L) : t;
}

int sdkl_topic_append(lua_State *L) {
  int64_t now;
  sdm_record r;
  sdk_appended done;
  lua_settop(L, 4);
  sdkl_timed_topic(L, &now);
  sdkl_append *a = new_append(L);
  sdkl_topic *t = sdkl_topic_self(L);
  sdml_append_options o = { .partition = SDM_ANY_PARTITION, .size_limit = sdkl_size_limit, .target = t };
  int rc = sdml_gather_one(L, &t->gathered, now, &r, &o);
  if (rc == 0) rc = begin(t, a, 0, false);
  if (rc == 0) rc = add(t, a->append, &r, o.partition);
  if (rc == 0) rc = wait_for_reports(L, t->store, a, &done);
  int pushed = end(L, a, rc);
  if (rc < 0) return pushed;
  sdkl_check_age(L, t, sdml_oldest_timestamp(&r, 1, now), now);
  sdml_pushint(L, done.first);
  sdml_pushint(L, done.partition);
  return 2;
}

/* ---- batches ---- */

/* Where all keys of a batch belong; one without keys goes to the partitions in turn. */
static int choose(sdkl_topic *t, size_t count, int32_t *out) {
  sdkl_recount(t);
  int32_t found = -1, n = t->partitions;
  for (size_t i = 0; n > 1 && i < count; i++) {
    const sdm_record *r = &t->gathered.records[i];
    if (r->key_size < 0) continue;
    int32_t p = sdm_partition_of((sdm_partitioning){ t->partitioner, n }, r->key, (size_t)r->key_size);
    if (found >= 0 && p != found) {
      return sdm_fail(SDM_INVALID_RECORD, "record %zu belongs to partition %d and one before it to %d; a batch goes to one partition: give partition=, or sort the records by it",
                      i + 1, p, found);
    }
    found = p;
  }
  *out = found >= 0 ? found : sdk_next_partition(t->store->client, t->name, n);
  return 0;
}

/* What one record could be refused for is looked for in all of them, before any is sent. */
static int check_all(const sdkl_topic *t, size_t count) {
  int rc = 0;
  for (size_t i = 0; rc == 0 && i < count; i++) {
    rc = sdk_check_timestamp(t->gathered.records[i].timestamp);
    if (rc < 0) return sdm_fail_within(rc, "record %zu: ", i + 1);
  }
  return rc;
}

/* librdkafka splits a batch, so the limit applies to each record and not to their sum. */
static int check_sizes(sdkl_topic *t, size_t count, sdm_codec codec) {
  enum { LARGE = 4 << 20 };               /* a broker rejects smaller records itself */
  size_t limit = 0;
  for (size_t i = 0; i < count; i++) {
    const sdm_record *r = &t->gathered.records[i];
    int64_t size = (int64_t)r->key_size + r->value_size + r->headers_size;
    if (size <= LARGE) continue;
    if (limit == 0) limit = sdkl_size_limit(t, codec);
    if ((size_t)size > limit) return sdm_fail(SDM_TOO_LARGE, "append to %s: record %zu is larger than the topic's max.message.bytes", t->name, i + 1);
  }
  return 0;
}

static int add_all(sdkl_topic *t, sdkl_append *a, size_t count, int32_t partition) {
  int rc = check_all(t, count);
  if (rc == 0 && partition == SDM_ANY_PARTITION) rc = choose(t, count, &partition);
  if (rc == 0) sdk_append_begin_many(a->append);
  for (size_t i = 0; rc == 0 && i < count; i++) {
    rc = add(t, a->append, &t->gathered.records[i], partition);
    if (rc < 0 && i > 0) sdk_fail_uncertain(rc);            /* earlier records are in flight */
  }
  sdk_append_end_many(a->append);
  return rc;
}

static int empty_batch(void) { return sdm_fail(SDM_INVALID_RECORD, "append_batch: an empty batch"); }

static int append_batch(lua_State *L) {
  int64_t now;
  size_t count = 0;
  sdk_appended done;
  lua_settop(L, 3);
  sdkl_timed_topic(L, &now);
  sdkl_append *a = new_append(L);
  sdkl_topic *t = sdkl_topic_self(L);
  sdml_append_options o = { .partition = SDM_ANY_PARTITION };
  int rc = sdml_gather_batch(L, &t->gathered, now, &count, &o);
  if (rc == 0 && count == 0) rc = empty_batch();
  if (rc == 0) rc = begin(t, a, (int)o.codec, true);
  if (rc == 0) rc = check_sizes(t, count, o.codec);
  if (rc == 0) rc = add_all(t, a, count, o.partition);
  int64_t oldest = rc == 0 ? sdml_oldest_timestamp(t->gathered.records, count, now) : now;
  sdml_gathered_trim(&t->gathered);
  if (rc == 0) rc = wait_for_reports(L, t->store, a, &done);
  int pushed = end(L, a, rc);
  if (rc < 0) return pushed;
  sdkl_check_age(L, t, oldest, now);
  sdml_pushint(L, done.first);
  sdml_pushint(L, done.last);
  return 2;
}

void sdkl_push_append_batch(lua_State *L) { sdml_push_batch_function(L, append_batch, false); }
