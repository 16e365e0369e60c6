/* The short paths of a shared table's put and incr (lua/sediment/table/shared/direct.lua). */
#include <math.h>

#include "base/clock.h"
#include "lua/table/map.h"
#include "store/table/counter.h"
#include "store/topic.h"

enum { PLAIN_BYTES_MAX = 1 << 20 };
enum { USE_BINDING = 2 }; /* a result: nothing was tried, so call table_incr */

/* The FFI must not call back into Lua, as an injected clock would. */
static bool takes_ffi_calls(const sdml_map *m) {
  const sdml_topic *t = m->topic;
  return m->table && t->topic && !t->store->closed && !t->store->has_clock;
}

int sdml_ffi_map_put(sdml_map *m, const char *key, int key_size, const char *value, int value_size,
                     sdml_written *out) {
  if (!takes_ffi_calls(m) || (key_size | value_size) >= PLAIN_BYTES_MAX) return 0;
  sdm_topic *topic = m->topic->topic;
  if (sdm_topic_partitions(topic) != 1) return 0;
  if (m->table->file) __builtin_prefetch(sdm_table_home(m->table->file, key, (size_t)key_size));
  int64_t now = sdm_wall_ms();
  sdm_table_write w = {.record = {.timestamp = now,
                                  .key = key,
                                  .key_size = key_size,
                                  .value = value,
                                  .value_size = value_size},
                       .partition = SDM_ANY_PARTITION};
  int rc = sdm_table_put(m->table, topic, &w, now, &out->status);
  if (rc != 1) return rc;
  sdml_map_count_own(m, out->status);
  out->offset = (double)w.record.offset;
  out->partition = w.partition;
  out->partitions = topic->entry.partitions;
  return 1;
}

static int increment(sdml_map *m, sdm_table_increment *c, int64_t now) {
  int rc = sdm_table_incr(m->table, m->topic->topic, c, now);
  if (rc == 1) sdml_map_count_own(m, c->status);
  return rc;
}

int sdml_ffi_map_incr(sdml_map *m, const char *key, int key_size, double step, double init,
                      double ttl_ms, sdml_written *out) {
  if (!takes_ffi_calls(m)) return USE_BINDING;
  sdm_table_increment c = {key, (size_t)key_size, step, init, .ttl_ms = ttl_ms};
  int rc = increment(m, &c, sdm_wall_ms());
  *out = (sdml_written){(double)c.offset, (double)c.sum, 0, m->topic->topic->entry.partitions,
                        c.status};
  return rc;
}

/* core.table_incr(topic, key, step, init, ttl_ms, map)
**   -> offset, partition, partitions, status, sum | false, if it declines | nil, message, code */
static int table_incr(lua_State *L) {
  int64_t now;
  sdm_table_increment c = {.step = luaL_checknumber(L, 3),
                           .init = luaL_optnumber(L, 4, NAN),
                           .ttl_ms = luaL_optnumber(L, 5, 0)};
  c.key = luaL_checklstring(L, 2, &c.key_size);
  sdml_topic_self(L, &now);
  sdml_map *m = sdml_map_check(L, 6);
  int rc = increment(m, &c, now);
  if (rc < 0) return sdml_fail(L, rc);
  if (rc == 0) {
    lua_pushboolean(L, 0);
    return 1;
  }
  sdml_pushint(L, c.offset);
  sdml_pushint(L, 0);
  sdml_pushint(L, m->topic->topic->entry.partitions);
  sdml_pushint(L, c.status);
  sdml_pushint(L, c.sum);
  return 5;
}

void sdml_open_direct(lua_State *L) {
  static const luaL_Reg functions[] = {{"table_incr", table_incr}, {NULL, NULL}};
  sdml_functions(L, functions);
}
