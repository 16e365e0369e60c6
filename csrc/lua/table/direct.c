/* The short paths of a shared table's put and incr (table/shared/direct_writes.lua). */
#include <math.h>

#include "base/clock.h"
#include "lua/table/map.h"
#include "store/table/counter.h"
#include "store/topic.h"

enum { PLAIN_BYTES_MAX = 1 << 20 };
enum { USE_BINDING = 2 }; /* a result: nothing was tried, so call the ordinary function */

sdml_written sdml_written_by(const sdml_map *m, const sdm_table_edit *edit) {
  return (sdml_written){.offset = (double)edit->offset,
                        .partition = edit->partition,
                        .partitions = m->topic->topic->entry.partitions,
                        .status = edit->status};
}

static inline int put(sdml_map *m, sdm_table_edit *e, double ttl_ms, int64_t now) {
  uint8_t header[SDM_DEADLINE_HEADER_MAX];
  sdm_topic *topic = m->topic->topic;
  if (sdm_topic_partitions(topic) != 1) return 0;
  if (ttl_ms > 0 && (now <= 0 || (double)now + ttl_ms >= (double)SDM_DEADLINE_MAX)) return 0;
  if (m->table->file) __builtin_prefetch(sdm_table_home(m->table->file, e->key, e->key_size));
  sdm_table_write w = {.record = {.timestamp = now,
                                  .key = e->key,
                                  .key_size = (int32_t)e->key_size,
                                  .value = e->value,
                                  .value_size = e->value_size},
                       .partition = SDM_ANY_PARTITION};
  int rc = 0;
  if (ttl_ms > 0) rc = sdm_table_set_deadline(topic, &w.record, header, now + (int64_t)ttl_ms, now);
  if (rc == 0) rc = sdm_table_put(m->table, topic, &w, now, &e->status);
  if (rc == 1) sdml_map_count_own(m, e->status);
  e->offset = w.record.offset;
  e->partition = w.partition;
  return rc;
}

int sdml_ffi_map_put(sdml_map *m, const char *key, int key_size, const char *value, int value_size,
                     double ttl_ms, sdml_written *out) {
  if (!sdml_map_takes_ffi_writes(m) || (key_size | value_size) >= PLAIN_BYTES_MAX) {
    return USE_BINDING;
  }
  sdm_table_edit e = {key, (size_t)key_size, .value = value, .value_size = value_size};
  int rc = put(m, &e, ttl_ms, sdm_wall_ms());
  *out = sdml_written_by(m, &e);
  return rc;
}

static int increment(sdml_map *m, sdm_table_increment *c, int64_t now) {
  int rc = sdm_table_incr(m->table, m->topic->topic, c, now);
  if (rc == 1) sdml_map_count_own(m, c->edit.status);
  return rc;
}

int sdml_ffi_map_incr(sdml_map *m, const char *key, int key_size, double step, double init,
                      double ttl_ms, sdml_written *out) {
  if (!sdml_map_takes_ffi_writes(m)) return USE_BINDING;
  sdm_table_increment c = {{key, (size_t)key_size, .decide = NULL}, step, init, .ttl_ms = ttl_ms};
  int rc = increment(m, &c, sdm_wall_ms());
  *out = sdml_written_by(m, &c.edit);
  out->sum = (double)c.sum;
  return rc;
}

/* Both functions return offset, partition, partitions, status | false, if they decline
** | nil, message, code. */
static int push_written(lua_State *L, const sdml_map *m, const sdm_table_edit *e, int rc) {
  if (rc < 0) return sdml_fail(L, rc);
  if (rc == 0) {
    lua_pushboolean(L, 0);
    return 1;
  }
  sdml_pushint(L, e->offset);
  sdml_pushint(L, e->partition);
  sdml_pushint(L, m->topic->topic->entry.partitions);
  sdml_pushint(L, e->status);
  return 4;
}

/* core.table_put(topic, key, value, ttl_ms, map) */
static int table_put(lua_State *L) {
  int64_t now;
  size_t size = 0;
  sdm_table_edit e = {.value = luaL_checklstring(L, 3, &size)};
  e.key = luaL_checklstring(L, 2, &e.key_size);
  e.value_size = (int32_t)size;
  double ttl_ms = luaL_optnumber(L, 4, 0);
  sdml_note_write(L, sdml_topic_self(L, &now));
  sdml_map *m = sdml_map_check(L, 5);
  return push_written(L, m, &e,
                      (e.key_size | size) < PLAIN_BYTES_MAX ? put(m, &e, ttl_ms, now) : 0);
}

/* core.table_incr(topic, key, step, init, ttl_ms, map), which also returns the sum */
static int table_incr(lua_State *L) {
  int64_t now;
  sdm_table_increment c = {.step = luaL_checknumber(L, 3),
                           .init = luaL_optnumber(L, 4, NAN),
                           .ttl_ms = luaL_optnumber(L, 5, 0)};
  c.edit.key = luaL_checklstring(L, 2, &c.edit.key_size);
  sdml_note_write(L, sdml_topic_self(L, &now));
  sdml_map *m = sdml_map_check(L, 6);
  int rc = increment(m, &c, now), results = push_written(L, m, &c.edit, rc);
  if (rc == 1) sdml_pushint(L, c.sum);
  return results + (rc == 1);
}

void sdml_open_direct(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"table_put", table_put}, {"table_incr", table_incr}, {NULL, NULL}};
  sdml_functions(L, functions);
}
