/* Listing a shared table's keys and their versions. A read returns false if the table must be
** rebuilt. */
#include <string.h>

#include "lua/table/map.h"
#include "table/versions.h"

/* map:keys(from, prefix, list [, most]) -> the next `from` or nil, the number of keys in the list
** Some of those keys may be deleted. A sample skips the step's keys beyond `most`. */
static int map_keys(lua_State *L) {
  size_t size;
  const char *prefix = luaL_checklstring(L, 3, &size);
  uint64_t from = (uint64_t)sdml_int(L, 2, 2, "from");
  luaL_checktype(L, 4, LUA_TTABLE);
  lua_Integer most = luaL_optinteger(L, 5, 0);
  sdml_map *m = sdml_map_check(L, 1);
  sdm_table_file *f = sdm_table_view(m->table);
  if (!f || from >= SDM_TABLE_ORDER_END) return sdml_false(L);
  sdm_table_range range = sdm_table_range_at(f, from);
  sdm_table_file *outer = sdml_map_pin(m, f);
  sdm_table_entry e;
  int rc, count = 0;
  while ((rc = sdm_table_next(f, &range, &e)) == 1) {
    if ((size_t)e.key_size < size || memcmp(e.key, prefix, size) != 0) continue;
    lua_pushlstring(L, (const char *)e.key, (size_t)e.key_size);
    lua_rawseti(L, 4, ++count);
    if (count == most) break;
  }
  sdml_map_unpin(m, outer);
  if (rc < 0) return sdml_false(L);
  if (range.to == SDM_TABLE_ORDER_END) lua_pushnil(L);
  if (range.to != SDM_TABLE_ORDER_END) sdml_pushint(L, range.to);
  sdml_pushint(L, count);
  return 2;
}

/* map:order(key) -> the key's place in the order of map:keys */
static int map_order(lua_State *L) {
  size_t size;
  const char *key = luaL_checklstring(L, 2, &size);
  const uint8_t *topic_id = sdml_map_check(L, 1)->table->identity.topic_id;
  sdml_pushint(L, sdm_table_key_order(topic_id, key, size));
  return 1;
}

static int look_up(lua_State *L, sdml_map **m, sdm_table_file **f, sdm_table_entry *out) {
  size_t size;
  const char *key = luaL_checklstring(L, 2, &size);
  *m = sdml_map_check(L, 1);
  *f = sdm_table_view((*m)->table);
  return *f ? sdm_table_lookup(*f, key, size, out) : SDM_NOT_FOUND;
}

/* map:locate(key) -> the winner's partition, whether the entry is extended | nil | false */
static int map_locate(lua_State *L) {
  sdml_map *m;
  sdm_table_file *f;
  sdm_table_entry e;
  int rc = look_up(L, &m, &f, &e);
  if (rc != 1) return rc == 0 ? 0 : sdml_false(L);
  sdml_pushint(L, e.partition);
  lua_pushboolean(L, e.is_extended);
  return 2;
}

/* map:lacks_headers(key, offset, partition) -> true if that record has none but its deadline */
static int map_lacks_headers(lua_State *L) {
  sdml_map *m;
  sdm_table_file *f;
  sdm_table_entry e;
  bool is_plain = look_up(L, &m, &f, &e) == 1 && !e.has_headers;
  lua_pushboolean(L, is_plain && e.offset == lua_tointeger(L, 3) &&
                         e.partition == lua_tointeger(L, 4));
  return 1;
}

/* map:versions(key) -> a list of sediment.table.version | false */
static int map_versions(lua_State *L) {
  sdml_map *m;
  sdm_table_file *f;
  sdm_table_entry e, version;
  lua_settop(L, 2);
  lua_newtable(L);
  int rc = look_up(L, &m, &f, &e), count = 0;
  if (rc != 1) return rc == 0 ? 1 : sdml_false(L);
  sdm_table_file *outer = sdml_map_pin(m, f);
  for (uint64_t cursor = 0; sdm_table_next_version(&e, &cursor, &version);) {
    lua_createtable(L, 0, 4);
    if (version.value_size < 0) {
      lua_pushboolean(L, 0);
    } else {
      lua_pushlstring(L, (const char *)version.value, (size_t)version.value_size);
    }
    lua_setfield(L, -2, "value");
    sdml_set_int(L, "partition", version.partition);
    sdml_set_int(L, "offset", version.offset);
    sdml_set_int(L, "timestamp", version.timestamp);
    if (version.deadline != 0) sdml_set_int(L, "deadline", version.deadline);
    lua_rawseti(L, -2, ++count);
  }
  sdml_map_unpin(m, outer);
  return 1;
}

/* map:may_have_forgotten(key, partition, timestamp) -> boolean, the key's home if it is known.
** The arguments describe a value that the table lacks. */
static int map_may_have_forgotten(lua_State *L) {
  size_t size;
  sdm_table_entry version = {.key = (const uint8_t *)luaL_checklstring(L, 2, &size)};
  version.key_size = (int32_t)size;
  version.partition = (uint32_t)sdml_int(L, 3, 3, "partition");
  version.timestamp = lua_tointeger(L, 4);
  sdm_table_file *f = sdm_table_view(sdml_map_check(L, 1)->table);
  sdm_table_state s;
  bool is_readable = f && sdm_table_read_state(f, &s) == 0;
  lua_pushboolean(L, !is_readable || sdm_table_may_have_forgotten(f, &s, &version));
  if (!is_readable || f->header.home.partitions <= 0) return 1;
  sdml_pushint(L, sdm_partition_of(f->header.home, version.key, size));
  return 2;
}

const luaL_Reg sdml_keys_methods[] = {{"keys", map_keys},
                                      {"order", map_order},
                                      {"locate", map_locate},
                                      {"versions", map_versions},
                                      {"lacks_headers", map_lacks_headers},
                                      {"may_have_forgotten", map_may_have_forgotten},
                                      {NULL, NULL}};
