/* The module's functions for both kinds of state table. */
#include "base/clock.h"
#include "lua/table/map.h"
#include "os/thread.h"
#include "store/table/append.h"
#include "store/topic.h"

/* core.table_append(topic, key, value, options, since, map)
**   -> offset, partition, timestamp, log start    without a map
**   -> offset, partition, status                  with one; the status is negative after an error
**   -> false, if the key may have changed since   | nil, message, code */
static int table_append(lua_State *L) {
  int64_t now;
  lua_settop(L, 6);
  sdm_table_write w = {.since = lua_isnil(L, 5) ? -1 : lua_tointeger(L, 5)};
  sdml_topic *t = sdml_topic_self(L, &now);
  sdml_map *m = lua_toboolean(L, 6) ? sdml_map_check(L, 6) : NULL;
  sdml_append_options o = {
      .partition = SDM_ANY_PARTITION, .size_limit = sdml_size_limit, .target = t->topic};
  int rc = sdml_gather_one(L, &t->gathered, now, &w.record, &o);
  if (rc != 0) return sdml_fail(L, rc);
  if (m && m->table->file && w.record.key) {
    __builtin_prefetch(sdm_table_home(m->table->file, w.record.key, (size_t)w.record.key_size));
  }
  w.partition = o.partition;
  w.flags = o.flags;
  if ((rc = sdm_table_append(t->topic, &w, now)) < 0) return sdml_fail(L, rc);
  if (rc == 0) {
    lua_pushboolean(L, 0);
    return 1;
  }
  sdml_pushint(L, w.record.offset);
  sdml_pushint(L, w.partition);
  if (!m) {
    sdml_pushint(L, w.record.timestamp);
    sdml_pushint(L, w.log_start);
    return 4;
  }
  sdml_pushint(L, sdm_table_appended(m->table, t->topic, (uint32_t)w.partition, &w.record, now));
  sdml_map_count_changes(m);
  return 3;
}

/* core.partition_of(topic, key) -> partition | nil, message, code */
static int partition_of(lua_State *L) {
  size_t size;
  const char *key = luaL_checklstring(L, 2, &size);
  sdm_topic *topic = sdml_topic_check(L, 1)->topic;
  int rc = sdm_topic_check(topic);
  if (rc < 0) return sdml_fail(L, rc);
  sdml_pushint(L, sdm_partition_of(topic->partitioning, key, size));
  return 1;
}

/* core.key_partition(partitioner, key, count) -> partition */
static int key_partition(lua_State *L) {
  size_t size;
  int partitioner = luaL_checkoption(L, 1, NULL, SDM_PARTITIONER_NAMES);
  const char *key = luaL_checklstring(L, 2, &size);
  int64_t count = sdml_int(L, 3, 3, "count");
  luaL_argcheck(L, count >= 1 && count <= INT32_MAX, 3, "count: 1 or more partitions expected");
  sdm_partitioning by = {(sdm_partitioner)partitioner, (int32_t)count};
  sdml_pushint(L, sdm_partition_of(by, key, size));
  return 1;
}

/* core.same_c_function(a, b) -> whether both are closures of one C function */
static int same_c_function(lua_State *L) {
  lua_pushboolean(L, lua_tocfunction(L, 1) && lua_tocfunction(L, 1) == lua_tocfunction(L, 2));
  return 1;
}

static int sleep_ms(lua_State *L) {
  sdm_sleep(luaL_checknumber(L, 1) / 1000);
  return 0;
}

static int wall_ms(lua_State *L) {
  sdml_pushint(L, sdm_wall_ms());
  return 1;
}

void sdml_open_tables(lua_State *L) {
  static const luaL_Reg functions[] = {{"table_append", table_append},
                                       {"partition_of", partition_of},
                                       {"key_partition", key_partition},
                                       {"same_c_function", same_c_function},
                                       {"sleep_ms", sleep_ms},
                                       {"wall_ms", wall_ms},
                                       {NULL, NULL}};
  sdml_functions(L, functions);
  sdml_open_map(L);
  sdml_open_feed(L);
  lua_pop(L, 1);
}
