/* The userdata behind an attempt of store:transaction (lua/sediment/local/transaction.lua). */
#include "lua/transaction/transaction.h"

#include "format/deadline.h"
#include "journal/journal.h"
#include "lua/bulk/bulk.h"
#include "lua_common/old_appends.h"
#include "store/table/sweep.h"
#include "store/topic.h"
#include "store/transaction/transaction.h"

const char SDML_TRANSACTION[] = "sediment.transaction_buffer";

typedef sdml_transaction buffer;

static buffer *check_buffer(lua_State *L, int arg) {
  buffer *b = sdml_object_at(L, arg, SDML_TRANSACTION);
  if (!b) b = luaL_checkudata(L, arg, SDML_TRANSACTION);
  if (b->store->closed || !b->tx) sdml_use_after_close(L, "store");
  return b;
}

static int push_result(lua_State *L, int rc) { return sdml_done_with(L, rc, rc); }

/* core.transaction_buffer(store) -> buffer */
static int buffer_new(lua_State *L) {
  buffer *b = sdml_new(L, sizeof *b, SDML_TRANSACTION, 1);
  b->store = sdml_store_check(L, 1);
  int rc = sdm_transaction_new(b->store->store, &b->tx);
  return rc < 0 ? sdml_fail(L, rc) : 1;
}

static void set_guarding(buffer *b, bool is_guarding) {
  if (b->is_guarding == is_guarding) return;
  b->is_guarding = is_guarding;
  b->store->guards += is_guarding ? 1 : -1;
}

static int buffer_guard(lua_State *L) {
  set_guarding(sdml_self(L, SDML_TRANSACTION), true);
  return 0;
}

static int buffer_gc(lua_State *L) {
  buffer *b = sdml_self(L, SDML_TRANSACTION);
  set_guarding(b, false);
  sdm_transaction_free(b->tx);
  b->tx = NULL;
  return 0;
}

static int buffer_clear(lua_State *L) {
  sdml_ffi_transaction_clear(sdml_self(L, SDML_TRANSACTION));
  return 0;
}

/* buffer:owns(topic) -> whether that is a topic of its store */
static int buffer_owns(lua_State *L) {
  const sdml_topic *t = sdml_object_at(L, 2, SDML_TOPIC);
  const buffer *b = check_buffer(L, 1);
  lua_pushboolean(L, t && (t->store->closed || t->store->store == b->store->store));
  return 1;
}

/* buffer:starts(topic) -> their sum, or 0 if the table's update will report a failure */
static int buffer_starts(lua_State *L) {
  int64_t now = sdml_last_now(check_buffer(L, 1)->store);
  int64_t starts = sdm_transaction_starts(sdml_topic_check(L, 2)->topic, now);
  sdml_pushint(L, starts < 0 ? 0 : starts);
  return 1;
}

/* buffer:read_from(topic, offsets, starts) -> 0 | nil, message, code */
static int buffer_read_from(lua_State *L) {
  uint64_t starts = (uint64_t)sdml_int(L, 4, 4, "starts");
  luaL_checktype(L, 3, LUA_TTABLE);
  int32_t count = (int32_t)lua_rawlen(L, 3);
  int64_t few[16];
  int64_t *since = count <= 16 ? few : lua_newuserdata(L, (size_t)count * sizeof *since);
  for (int32_t i = 0; i < count; i++) {
    lua_rawgeti(L, 3, i + 1);
    since[i] = lua_tointeger(L, -1);
    lua_pop(L, 1);
  }
  sdm_topic *topic = sdml_topic_check(L, 2)->topic;
  sdm_transaction *tx = check_buffer(L, 1)->tx;
  return push_result(L, sdm_transaction_read_from(tx, topic, since, count, starts));
}

/* buffer:read(topic, key, except, with headers)
**   -> false | true, own value, deadline, headers | nil, message, code */
static int buffer_read(lua_State *L) {
  size_t size;
  sdm_record own;
  bool with_headers = lua_toboolean(L, 5);
  const char *key = luaL_checklstring(L, 3, &size);
  int32_t except = lua_toboolean(L, 4) ? (int32_t)lua_tointeger(L, 4) : SDM_ANY_PARTITION;
  sdm_topic *topic = sdml_topic_check(L, 2)->topic;
  int rc = sdm_transaction_read(check_buffer(L, 1)->tx, topic, key, size, except, &own);
  if (rc < 0) return sdml_fail(L, rc);
  lua_pushboolean(L, rc);
  if (rc == 0 || own.value_size < 0) return 1;
  int64_t deadline = sdm_record_deadline(&own);
  lua_pushlstring(L, own.value, (size_t)own.value_size);
  sdml_push_deadline(L, deadline);
  if (!with_headers || own.header_count == 0) return 3;
  sdml_push_headers(L, &own);
  return 4;
}

/* buffer:allow_expiry(topic, key, deadline) */
static int buffer_allow_expiry(lua_State *L) {
  size_t size;
  const char *key = luaL_checklstring(L, 3, &size);
  int64_t deadline = sdml_int(L, 4, 4, "deadline");
  sdm_topic *topic = sdml_topic_check(L, 2)->topic;
  sdm_transaction_allow_expiry(check_buffer(L, 1)->tx, topic, key, size, deadline);
  return 0;
}

/* buffer:read_range(topic, low, high) -> 0 | nil, message, code */
static int buffer_read_range(lua_State *L) {
  size_t low_size, high_size;
  const char *low = luaL_checklstring(L, 3, &low_size);
  const char *high = luaL_optlstring(L, 4, NULL, &high_size);
  sdm_topic *topic = sdml_topic_check(L, 2)->topic;
  sdm_transaction *tx = check_buffer(L, 1)->tx;
  return push_result(L, sdm_transaction_read_range(tx, topic, low, low_size, high, high_size));
}

/* buffer:commit_before(time). A program's clock cannot be read under a lock; Lua checks that. */
static int buffer_commit_before(lua_State *L) {
  const buffer *b = check_buffer(L, 1);
  if (!b->store->has_clock) sdm_transaction_commit_before(b->tx, sdml_int(L, 2, 2, "time"));
  return 0;
}

/* buffer:use_loan(), for a caller of core.borrow_space */
static int buffer_use_loan(lua_State *L) {
  sdm_transaction_use_loan(check_buffer(L, 1)->tx);
  return 0;
}

/* buffer:next_write(topic, index) -> the next index [, key, whether it is a deletion] */
static int buffer_next_write(lua_State *L) {
  sdm_record r;
  size_t index = (size_t)sdml_int(L, 3, 3, "index");
  sdm_topic *topic = sdml_topic_check(L, 2)->topic;
  bool is_found = sdm_transaction_next_write(check_buffer(L, 1)->tx, topic, &index, &r);
  sdml_pushint(L, index);
  if (!is_found) return 1;
  lua_pushlstring(L, r.key, (size_t)r.key_size);
  lua_pushboolean(L, r.value_size < 0);
  return 3;
}

/* core.transaction_add(topic, key, value, options, buffer, partition, has timestamp, is a table's)
**   -> 0 | nil, message, code */
static int transaction_add(lua_State *L) {
  int64_t now;
  sdm_record r;
  lua_settop(L, 8);
  sdml_topic *t = sdml_topic_self(L, &now);
  const buffer *b = check_buffer(L, 5);
  sdml_append_options o = {.size_limit = sdml_size_limit, .target = t->topic};
  o.partition = lua_toboolean(L, 6) ? (int32_t)lua_tointeger(L, 6) : SDM_ANY_PARTITION;
  int rc = sdml_gather_one(L, &t->gathered, now, &r, &o);
  if (rc == 0)
    rc = sdm_transaction_add(b->tx, t->topic, &r, o.partition, !lua_toboolean(L, 7), now);
  bool expires = rc == 0 && (o.has_ttl || (lua_toboolean(L, 8) && sdm_record_deadline(&r) != 0));
  if (expires) rc = sdm_sweep_enable(t->topic, now);
  if (rc == 0) sdml_check_age(L, t, sdml_oldest_timestamp(&r, 1, now), now);
  return push_result(L, rc);
}

/* buffer:add_span(topic, partition, record buffer, first, last, with its codec)
**   -> 0 | nil, message, code */
static int buffer_add_span(lua_State *L) {
  const buffer *b = check_buffer(L, 1);
  sdm_topic *topic = sdml_topic_check(L, 2)->topic;
  int32_t partition = (int32_t)luaL_checkinteger(L, 3);
  int64_t now = sdml_last_now(b->store);
  sdml_span s = sdml_span_check(L, 4);
  int rc = lua_toboolean(L, 7) ? sdm_transaction_compress(b->tx, topic, s.buffer->codec) : 0;
  for (; rc == 0 && s.start < s.end; s.start++) {
    sdm_record r = sdml_buffer_at(s.buffer, s.start);
    rc = sdm_transaction_add(b->tx, topic, &r, partition, false, now);
  }
  return push_result(L, rc);
}

/* buffer:cut() -> 0 | 1 | nil, message, code */
static int buffer_cut(lua_State *L) {
  const buffer *b = check_buffer(L, 1);
  return push_result(L, sdm_transaction_cut(b->tx, sdml_last_now(b->store)));
}

/* buffer:positions(topic) -> offsets */
static int buffer_positions(lua_State *L) {
  const int64_t *offsets = NULL;
  lua_newtable(L);
  sdm_topic *topic = sdml_topic_check(L, 2)->topic;
  int32_t count = sdm_transaction_positions(check_buffer(L, 1)->tx, topic, &offsets);
  for (int32_t i = 0; i < count; i++) {
    sdml_pushint(L, offsets[i]);
    lua_rawseti(L, -2, i + 1);
  }
  return 1;
}

/* buffer:is_stale() -> 0 | 1 | nil, message, code */
static int buffer_is_stale(lua_State *L) {
  const buffer *b = check_buffer(L, 1);
  return push_result(L, sdm_transaction_is_stale(b->tx, sdml_last_now(b->store)));
}

/* buffer:commit(store, time) -> sdm_commit_status, whether a flush is due | nil, message, code
** Without a time it asks the store's clock, which may close the store. */
static int buffer_commit(lua_State *L) {
  const buffer *b = check_buffer(L, 1);
  sdml_store *store = b->store->has_clock ? sdml_store_check(L, 2) : b->store;
  int64_t now = lua_gettop(L) > 2 ? lua_tointeger(L, 3) : sdml_now(L, 2, store);
  if (b->store->closed) sdml_use_after_close(L, "store");
  int rc = sdm_transaction_commit(b->tx, now);
  if (rc != SDM_COMMIT_DONE) return push_result(L, rc);
  sdml_pushint(L, rc);
  lua_pushboolean(L, sdm_transaction_is_flush_due(b->tx));
  return 2;
}

/* The commit has just given the store its time. */
static int apply(sdml_map *m, sdm_topic *topic, const sdm_record *records,
                 const int32_t *partitions, size_t count) {
  int64_t now = atomic_load(&topic->store->last_now);
  int rc = sdm_table_committed(m->table, topic, records, partitions, count, now);
  const sdm_table_file *f = m->table->file;
  if (rc == SDM_TABLE_DONE && f && sdm_table_is_latest(f, &f->state)) {
    sdml_map_count_own(m, rc);
  } else {
    sdml_map_count_changes(m);
  }
  return rc;
}

/* buffer:apply(topic, map) -> false if it wrote nothing there | true without a map | its status */
static int buffer_apply(lua_State *L) {
  const sdm_record *records;
  const int32_t *partitions;
  const buffer *b = check_buffer(L, 1);
  sdm_topic *topic = sdml_topic_check(L, 2)->topic;
  size_t count = sdm_transaction_records(b->tx, topic, &records, &partitions);
  if (count == 0 || !lua_toboolean(L, 3)) {
    lua_pushboolean(L, count > 0);
    return 1;
  }
  sdml_pushint(L, apply(sdml_map_check(L, 3), topic, records, partitions, count));
  return 1;
}

/* These three block, and return 0 | nil, message, code. */
static int buffer_sync(lua_State *L) {
  return push_result(L, sdm_transaction_sync(check_buffer(L, 1)->tx));
}

static int buffer_flush_due(lua_State *L) {
  const buffer *b = check_buffer(L, 1);
  if (lua_toboolean(L, 2))
    return push_result(L, sdm_transaction_begin_flush_due(b->tx, sdml_last_now(b->store)));
  return push_result(L, sdm_transaction_flush_due(b->tx, sdml_last_now(b->store)));
}

static int journal_flush(lua_State *L) {
  return push_result(L, sdm_journal_flush(sdml_store_check(L, 1)->store));
}

/* core.journal_flush_begin(store) -> ticket | nil, message, code */
static int journal_flush_begin(lua_State *L) {
  uint64_t ticket = 0;
  int rc = sdm_store_flush_journal_begin(sdml_store_check(L, 1)->store, &ticket);
  return sdml_done_with(L, rc, (int64_t)ticket);
}

/* core.journal_flush_poll(store, ticket) -> 1 once it is done | 0 | nil, message, code */
static int journal_flush_poll(lua_State *L) {
  uint64_t ticket = (uint64_t)sdml_int(L, 2, 2, "ticket");
  return push_result(L, sdm_store_flush_journal_poll(sdml_store_check(L, 1)->store, ticket));
}

/* ---- LuaJIT's FFI ---- */

/* A program's clock is a Lua function, which cannot be called from here. */
static bool is_plain(const buffer *b) { return b->tx && !b->store->closed && !b->store->has_clock; }

int sdml_ffi_transaction_owns(const buffer *b, const sdml_topic *t) {
  bool is_usable = is_plain(b) && t->object.class == SDML_TOPIC && t->topic && t->store == b->store;
  return is_usable ? 0 : SDML_TRANSACTION_DECLINED;
}

int sdml_ffi_transaction_read(const buffer *b, const sdml_topic *t, const char *key, int size,
                              int except) {
  sdm_record own;
  int rc = sdml_ffi_transaction_owns(b, t);
  if (rc == 0) rc = sdm_transaction_read(b->tx, t->topic, key, (size_t)size, except, &own);
  return rc == 0 ? 0 : SDML_TRANSACTION_DECLINED;
}

int sdml_ffi_transaction_add(const buffer *b, const sdml_topic *t, const char *key, int key_size,
                             const char *value, int value_size, int partition) {
  enum { LARGE = 1 << 20 }; /* the ordinary function checks larger ones against the topic's limit */
  sdm_record r = {.key = key, .value = value, .key_size = key_size, .value_size = value_size};
  int rc = key_size > LARGE || value_size > LARGE ? 1 : sdml_ffi_transaction_owns(b, t);
  if (rc == 0)
    rc = sdm_transaction_add(b->tx, t->topic, &r, partition, true,
                             atomic_load(&b->store->store->last_now));
  return rc == 0 ? 0 : SDML_TRANSACTION_DECLINED;
}

int sdml_ffi_transaction_add_integer(const buffer *b, const sdml_topic *t, const char *key,
                                     int key_size, int value, int partition) {
  uint8_t text[SDM_DECIMAL_MAX];
  int size = (int)(sdm_put_decimal(text, value) - text);
  return sdml_ffi_transaction_add(b, t, key, key_size, (const char *)text, size, partition);
}

int sdml_ffi_transaction_commit(const buffer *b) {
  if (!is_plain(b)) return SDML_TRANSACTION_DECLINED;
  int rc = sdm_transaction_commit(b->tx, sdml_last_now(b->store));
  bool is_flush_due = rc == SDM_COMMIT_DONE && sdm_transaction_is_flush_due(b->tx);
  return is_flush_due ? SDML_TRANSACTION_FLUSH_DUE : rc;
}

int sdml_ffi_transaction_apply(const buffer *b, sdml_map *m) {
  const sdm_record *records;
  const int32_t *partitions;
  if (!m->table || sdml_ffi_transaction_owns(b, m->topic) != 0) return SDML_TRANSACTION_DECLINED;
  sdm_topic *topic = m->topic->topic;
  size_t count = sdm_transaction_records(b->tx, topic, &records, &partitions);
  return count > 0 ? apply(m, topic, records, partitions, count) : SDML_TRANSACTION_DECLINED;
}

void sdml_ffi_transaction_guard(buffer *b) { set_guarding(b, true); }

void sdml_ffi_transaction_clear(buffer *b) {
  set_guarding(b, false);
  if (b->tx) sdm_transaction_clear(b->tx);
}

void sdml_add_transactions(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"transaction_buffer", buffer_new},         {"transaction_add", transaction_add},
      {"journal_flush", journal_flush},           {"journal_flush_begin", journal_flush_begin},
      {"journal_flush_poll", journal_flush_poll}, {NULL, NULL}};
  static const luaL_Reg methods[] = {{"cut", buffer_cut},
                                     {"positions", buffer_positions},
                                     {"clear", buffer_clear},
                                     {"guard", buffer_guard},
                                     {"owns", buffer_owns},
                                     {"starts", buffer_starts},
                                     {"read_from", buffer_read_from},
                                     {"read", buffer_read},
                                     {"read_range", buffer_read_range},
                                     {"allow_expiry", buffer_allow_expiry},
                                     {"commit_before", buffer_commit_before},
                                     {"use_loan", buffer_use_loan},
                                     {"next_write", buffer_next_write},
                                     {"is_stale", buffer_is_stale},
                                     {"commit", buffer_commit},
                                     {"apply", buffer_apply},
                                     {"sync", buffer_sync},
                                     {"flush_due", buffer_flush_due},
                                     {"add_span", buffer_add_span},
                                     {NULL, NULL}};
  static const luaL_Reg meta[] = {{"__gc", buffer_gc}, {NULL, NULL}};
  sdml_functions(L, functions);
  sdml_class(L, SDML_TRANSACTION, methods, meta);
  lua_setfield(L, -2, "transaction_methods");
}
