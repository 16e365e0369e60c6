/* Topics of a cluster: look-ups. Appending is in append.c, iteration in records.c, what changes a topic in admin.c. */
#include "base/clock.h"
#include "base/mem.h"
#include "kafka/topic/new_topics.h"
#include "lua_common/one_partition.h"
#include "lua_common/times.h"
#include "lua_kafka/partition_count.h"

/* ---- opening and closing ---- */

/* core.topic_of(store, name [, "fresh", "quick" or "known"]) -> topic | nil, message, code. Known: it is not looked for. */
int sdkl_topic_open(lua_State *L) {
  sdkl_store *s = sdkl_store_check(L, 1);
  char *name = (char *)(uintptr_t)sdml_text(L, 2, 2, "name");
  const char *how = luaL_optstring(L, 3, "");
  sdkl_counting c = { .topic = &name, .fresh = *how == 'f', .quick = *how == 'q' };
  lua_settop(L, 2);
  int rc = sdkl_usable(s);
  if (rc == 0 && c.fresh) sdk_new_topics_add(s->client, name);
  if (rc == 0 && *how != 'k') rc = sdkl_try_for(L, s, sdkl_try_count, &c);
  if (rc == 0 && c.missing) rc = SDM_UNKNOWN_TOPIC;
  if (rc < 0) return sdml_fail(L, rc);
  sdkl_topic *t = sdml_new(L, sizeof *t, SDKL_TOPIC, 1);
  t->store = s;
  if (s->plain.has_clock) sdml_copy_clock(L);
  t->name = sdm_strdup(name);
  if (!t->name) return sdml_fail(L, sdm_no_memory());
  sdkl_require_open(L, s);                /* behind what may have run a finalizer */
  sdkl_note_count(t, c.count, c.fresh);
  return 1;
}

static int topic_close(lua_State *L) {
  sdkl_topic *t = sdml_self(L, SDKL_TOPIC);
  sdm_free(t->name);
  t->name = NULL;
  sdml_gathered_free(&t->gathered);
  return 0;
}

static int topic_tostring(lua_State *L) {
  sdkl_topic *t = sdml_self(L, SDKL_TOPIC);
  lua_pushfstring(L, "sediment.topic (%s)", t->name && t->store->client ? t->name : "closed");
  return 1;
}

/* core.name(topic) */
int sdkl_topic_name(lua_State *L) {
  lua_pushstring(L, sdkl_topic_check(L, 1)->name);
  return 1;
}

/* core.partitioner(topic [, name]) -> the handle's partitioner, after setting it if a name is given */
int sdkl_partitioner(lua_State *L) {
  sdkl_topic *t = sdkl_topic_check(L, 1);
  if (!lua_isnoneornil(L, 2)) t->partitioner = (sdm_partitioner)luaL_checkoption(L, 2, NULL, SDM_PARTITIONER_NAMES);
  lua_pushstring(L, SDM_PARTITIONER_NAMES[t->partitioner]);
  return 1;
}

/* core.store_of(topic) */
int sdkl_store_of(lua_State *L) {
  sdkl_topic_check(L, 1);
  return sdml_push_owner(L, 1);
}

/* ---- look-ups ---- */

static int topic_partitions(lua_State *L) {
  sdkl_topic *t = sdkl_topic_self(L);
  int count = sdkl_count_partitions(L, t, sdkl_patience(t->store));
  return sdml_done_with(L, count, count);
}

/* core.recent_partitions(topic) -> the count, which can be SDK_REFRESH_MS old, or older while the
** cluster does not respond | nil, message, code */
int sdkl_recent_partitions(lua_State *L) {
  sdkl_topic *t = sdkl_topic_check(L, 1);
  int rc = sdkl_usable(t->store);
  if (rc == 0) sdkl_recount(t);
  return sdml_done_with(L, rc, t->partitions);
}

static int try_replicas(sdkl_store *s, void *of, int timeout_ms) {
  sdkl_counting *c = of;
  if (!*c->topic) return sdm_fail(SDM_CLOSED, "the topic is closed");
  return sdk_replicas(s->client, *c->topic, timeout_ms, &c->count);
}

/* core.replicas(topic) -> how many, the fewest that a partition has | nil, message, code */
int sdkl_replicas(lua_State *L) {
  sdkl_topic *t = sdkl_topic_check(L, 1);
  sdkl_counting c = { .topic = &t->name };
  int rc = sdkl_query(L, t->store, try_replicas, &c);
  return sdml_done_with(L, rc, c.count);
}

static int bounds_at(lua_State *L, int index, int64_t *start, int64_t *end) {
  int32_t partition;
  sdkl_topic *t = sdkl_topic_self(L);
  int64_t until = sdkl_patience(t->store);
  int rc = sdkl_partition_at(L, index, until, &partition);
  return rc < 0 ? rc : sdkl_try_bounds(L, t, partition, until, start, end);
}

static int topic_earliest(lua_State *L) {
  int64_t start = 0;
  int rc = bounds_at(L, 2, &start, NULL);
  return sdml_done_with(L, rc, start);
}

static int topic_latest(lua_State *L) {
  int64_t end = 0;
  int rc = bounds_at(L, 2, NULL, &end);
  return sdml_done_with(L, rc, end);
}

/* core.bounds(topic, partition [, ms]) -> log start offset, log end offset | nil, message, code. With ms one try that takes no longer. */
int sdkl_bounds(lua_State *L) {
  int64_t start = 0, end = 0;
  int32_t partition;
  sdkl_topic *t = sdkl_topic_check(L, 1);
  int ms = lua_isnoneornil(L, 3) ? 0 : (int)sdml_int(L, 3, 3, "ms"), rc = sdml_number_of_partition(L, 2, 2, &partition);
  if (rc == 0) rc = sdkl_usable(t->store);
  if (rc == 0 && ms > 0) rc = sdk_bounds(t->store->client, t->name, partition, ms, &start, &end);
  else if (rc == 0) rc = sdkl_try_bounds(L, t, partition, sdkl_patience(t->store), &start, &end);
  if (rc < 0) return sdml_fail(L, rc);
  sdml_pushint(L, start);
  sdml_pushint(L, end);
  return 2;
}

static int topic_offset_for_time(lua_State *L) {
  int32_t partition;
  int64_t offset = 0, ms = sdml_time(L, 2, 2, "time");
  sdkl_topic *t = sdkl_topic_self(L);
  int64_t until = sdkl_patience(t->store);
  int rc = sdkl_partition_at(L, 3, until, &partition);
  if (rc == 0) rc = sdkl_try_time(L, t, partition, ms, until, &offset);
  return sdml_done_if_found(L, rc, offset);
}

/* All replicas in sync have what was acknowledged: there is nothing to flush. flush([partition]) -> log end offset */
static int topic_flush(lua_State *L) {
  sdkl_topic_self(L);
  if (lua_isnoneornil(L, 2)) {
    lua_settop(L, 1);
    lua_pushinteger(L, 0);
  }
  return topic_latest(L);
}

void sdkl_open_topic(lua_State *L) {
  static const luaL_Reg methods[] = {
    { "append", sdkl_topic_append }, { "records", sdkl_topic_records }, { "earliest", topic_earliest }, { "latest", topic_latest },
    { "offset_for_time", topic_offset_for_time }, { "delete_records", sdkl_topic_delete_records }, { "flush", topic_flush },
    { "partitions", topic_partitions }, { NULL, NULL },
  };
  static const luaL_Reg meta[] = { { "__gc", topic_close }, { "__close", topic_close }, { "__tostring", topic_tostring }, { NULL, NULL } };
  sdml_class(L, SDKL_TOPIC, methods, meta);
  sdkl_push_append_batch(L);
  lua_setfield(L, -2, "append_batch");
}
