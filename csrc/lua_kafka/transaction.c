/* Transactions. Lua buffers each record as a string, which a worker thread can be given too. */
#include "kafka/transaction/commit.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "kafka/time_limits.h"
#include "lua_common/buffer.h"
#include "lua_kafka/sdkl.h"

/* Followed by the topic's name with its NUL, the key, the value and the encoded headers. */
typedef struct packed {
  int64_t timestamp;
  int32_t partition, partitioner, key_size, value_size, headers_size, header_count;
} packed;

static size_t room_of(void *room, sdm_codec codec) {
  (void)codec;
  return *(size_t *)room;
}

static char *put(char *to, const void *bytes, size_t size) {
  if (size > 0) memcpy(to, bytes, size);
  return to + size;
}

static int check_header_names(const sdkl_topic *t, const sdm_record *r) {
  sdk_record record;
  int rc = sdkl_record_of(t, r, 0, &record);
  if (rc == 0) sdk_headers_free(record.headers);
  return rc;
}

/* core.pack_record(topic, key, value, options, room) -> string, size | false if it exceeds `room`
** | nil, message, code */
int sdkl_pack_record(lua_State *L) {
  enum { FRAMING = 16 };
  int64_t now;
  sdm_record r;
  size_t room = (size_t)sdml_int(L, 5, 5, "room");
  lua_settop(L, 4);
  sdkl_timed_topic(L, &now);
  sdml_held *held = sdml_hold(L, sdm_free);
  sdkl_topic *t = sdkl_topic_self(L);
  sdml_append_options o = {.partition = SDM_ANY_PARTITION, .size_limit = room_of, .target = &room};
  int rc = sdml_gather_one(L, &t->gathered, now, &r, &o);
  size_t size =
      rc < 0 ? 0
             : sdml_length(r.key_size) + sdml_length(r.value_size) + sdml_length(r.headers_size);
  if (rc == SDM_TOO_LARGE || size + FRAMING > room) return sdml_false(L);
  if (rc == 0) rc = sdk_check_timestamp(r.timestamp);
  if (rc == 0) rc = check_header_names(t, &r);
  if (rc < 0) return sdml_fail(L, rc);
  packed head = {r.timestamp,  o.partition,    (int32_t)t->partitioner, r.key_size,
                 r.value_size, r.headers_size, r.header_count};
  size_t name_size = strlen(t->name) + 1, total = sizeof head + name_size + size;
  /* The record borrows its bytes, so it is copied before Lua allocates. */
  held->memory = sdm_malloc(total);
  if (!held->memory) return sdml_fail(L, sdm_no_memory());
  char *to = put(put(held->memory, &head, sizeof head), t->name, name_size);
  to = put(put(to, r.key, sdml_length(r.key_size)), r.value, sdml_length(r.value_size));
  put(to, r.headers, sdml_length(r.headers_size));
  sdml_gathered_trim(&t->gathered);
  lua_pushlstring(L, held->memory, total);
  sdml_drop(held);
  sdml_pushint(L, (int64_t)(size + FRAMING));
  return 2;
}

typedef struct sending {
  lua_State *L;
  sdkl_store *store;
  const sdml_buffer *buffer; /* this and the rest are for core.transact_spans */
  const sdk_place *spans, *span;
} sending;

enum { STORE = 1, ID, RECORDS, OFFSETS };

static int record_at(void *context, size_t i, sdk_record *out) {
  lua_State *L = ((sending *)context)->L;
  packed head;
  lua_rawgeti(L, RECORDS, (int)i + 1);
  const char *bytes = luaL_checkstring(L, -1), *topic = bytes + sizeof head;
  lua_pop(L, 1);
  memcpy(&head, bytes, sizeof head);
  const char *key = topic + strlen(topic) + 1, *value = key + sdml_length(head.key_size);
  sdm_record r = {.timestamp = head.timestamp,
                  .key = key,
                  .key_size = head.key_size,
                  .value = value,
                  .value_size = head.value_size,
                  .headers = (const uint8_t *)value + sdml_length(head.value_size),
                  .headers_size = head.headers_size,
                  .header_count = head.header_count};
  sdkl_topic handle = {.partitioner = (sdm_partitioner)head.partitioner};
  int rc = sdkl_record_of(&handle, &r, head.partition, out);
  out->topic = topic;
  return rc;
}

/* The head of a packed record is larger than a record's framing. */
static size_t size_at(void *context, size_t i) {
  lua_State *L = ((sending *)context)->L;
  lua_rawgeti(L, RECORDS, (int)i + 1);
  size_t size = lua_rawlen(L, -1);
  lua_pop(L, 1);
  return size;
}

static void between(void *context) {
  const sending *s = context;
  sdkl_goes_on(s->L, s->store, 0, INT64_MAX);
}

/* Leaves on the stack what the result points to. */
static const sdk_offsets *offsets_of(lua_State *L, size_t count) {
  sdk_offsets *all = lua_newuserdata(L, (count + 1) * sizeof *all);
  for (size_t i = 0; i < count; i++) {
    luaL_checkstack(L, 8, "offsets");
    lua_rawgeti(L, OFFSETS, (int)(2 * i) + 1);
    all[i].member = luaL_checklstring(L, -1, &all[i].member_size);
    lua_rawgeti(L, OFFSETS, (int)(2 * i) + 2);
    all[i].places = sdkl_places(L, lua_gettop(L), &all[i].count);
  }
  return all;
}

static int push_written(lua_State *L, sdkl_store *s) {
  sdk_place last;
  char topic[256];
  lua_newtable(L);
  for (int i = 0; s->client && sdk_transaction_written(s->client, (size_t)i, &last); i++) {
    snprintf(topic, sizeof topic, "%s", last.topic);
    lua_pushstring(L, topic);
    lua_rawseti(L, -2, 3 * i + 1);
    sdml_pushint(L, last.partition);
    lua_rawseti(L, -2, 3 * i + 2);
    sdml_pushint(L, last.offset);
    lua_rawseti(L, -2, 3 * i + 3);
  }
  return 1;
}

/* A buffer that a slow link cannot carry in time should fail early, so that the caller sends less.
** Only its largest record cannot be split. */
static size_t awaited_bytes(const sdml_buffer *buffer) {
  enum { MOST = 2300000 }; /* a chunk of 1 MiB that ends with a record of that size */
  if (buffer->bytes.size <= MOST) return buffer->bytes.size;
  size_t largest = 0;
  for (size_t i = 0; i < buffer->count; i++) {
    const sdml_buffered *r = &buffer->records[i];
    size_t size =
        sdml_length(r->key_size) + sdml_length(r->value_size) + sdml_length(r->headers_size);
    if (size > largest) largest = size;
  }
  return largest;
}

static int transact(lua_State *L, sending *s, sdk_transaction *t) {
  t->id = sdml_text(L, ID, ID, "transactional_id");
  t->context = s;
  t->between = between;
  s->store = sdkl_store_check(L, STORE);
  t->until = sdkl_patience(s->store);
  if (s->buffer) t->until += sdk_transfer_extra_ms_for(s->store->client, awaited_bytes(s->buffer));
  int rc = sdkl_writable(s->store);
  bool is_unknown = false;
  if (rc == 0) rc = sdk_transaction_commit(s->store->client, t, &is_unknown);
  if (rc >= 0) return push_written(L, s->store);
  int count = sdml_fail(L, rc);
  lua_pushboolean(L, is_unknown);
  return count + 1;
}

/* core.transact(store, id, {packed record, ...}, {member's identity, places as for commit, ...},
** sdk_restart, whether to return before readers see it)
** -> {topic, partition, last offset, ...} | nil, message, code, whether it may have committed */
int sdkl_transact(lua_State *L) {
  enum { RESTART = OFFSETS + 1, SKIPS_MARKERS };
  lua_settop(L, SKIPS_MARKERS);
  luaL_checktype(L, RECORDS, LUA_TTABLE);
  luaL_checktype(L, OFFSETS, LUA_TTABLE);
  sending s = {.L = L};
  sdk_transaction t = {.record_count = lua_rawlen(L, RECORDS),
                       .offsets_count = lua_rawlen(L, OFFSETS) / 2,
                       .restart = (sdk_restart)lua_tointeger(L, RESTART),
                       .skips_markers = lua_toboolean(L, SKIPS_MARKERS),
                       .record_at = record_at,
                       .size_at = size_at};
  lua_getfield(L, RECORDS, "batch_bytes");
  t.batch_bytes = (size_t)lua_tointeger(L, -1);
  t.offsets = offsets_of(L, t.offsets_count);
  return transact(L, &s, &t);
}

static int buffered_at(void *context, size_t i, sdk_record *out) {
  static const sdkl_topic ANY_TOPIC;
  sending *s = context;
  if (i == 0) s->span = s->spans;
  while ((int64_t)i >= s->span->offset) s->span++;
  sdm_record r = sdml_buffer_at(s->buffer, i);
  int rc = sdkl_record_of(&ANY_TOPIC, &r, s->span->partition, out);
  out->topic = s->span->topic;
  return rc;
}

/* core.transact_spans(store, id, record buffer, spans, whether to wait until readers see it)
** -> as core.transact. A span is a topic, a partition, the index of its last record, and false. */
int sdkl_transact_spans(lua_State *L) {
  enum { SPANS = 4, WAITS };
  size_t count;
  lua_settop(L, WAITS);
  sending s = {.L = L, .buffer = luaL_checkudata(L, RECORDS, SDML_BUFFER)};
  s.spans = sdkl_places(L, SPANS, &count);
  bool is_whole = count > 0 && s.spans[count - 1].offset == (int64_t)s.buffer->count;
  luaL_argcheck(L, is_whole, SPANS, "they must end with the buffer");
  sdk_transaction t = {.record_count = s.buffer->count,
                       .skips_markers = !lua_toboolean(L, WAITS),
                       .names_partitions = true,
                       .record_at = buffered_at};
  return transact(L, &s, &t);
}
