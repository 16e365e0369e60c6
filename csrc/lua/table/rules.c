/* The rules of csrc/table, for the tables that are written in Lua. */
#include "lua/table/map.h"
#include "table/sync.h"
#include "table/versions.h"

/* core.sync_next(log start, log end, purge floor, cleaned end or false,
**                position, checked, start, is_empty, reads) -> action, checked */
static int sync_next(lua_State *L) {
  static const char *const ACTIONS[] = {"read", "finish", "ahead", "missed"};
  sdm_sync_log log = {lua_tointeger(L, 1), lua_tointeger(L, 2), lua_tointeger(L, 3), -1};
  if (lua_toboolean(L, 4)) log.cleaned_end = lua_tointeger(L, 4);
  sdm_sync_table table = {lua_tointeger(L, 5), lua_tointeger(L, 6), lua_tointeger(L, 7),
                          lua_toboolean(L, 8), (int)lua_tointeger(L, 9)};
  lua_pushstring(L, ACTIONS[sdm_sync_next(&log, &table)]);
  sdml_pushint(L, sdm_sync_checked(&log, &table));
  return 2;
}

static sdm_table_entry version_at(lua_State *L, int arg) {
  return (sdm_table_entry){.timestamp = lua_tointeger(L, arg),
                           .value_size = lua_toboolean(L, arg + 1) ? 0 : -1,
                           .partition = (uint32_t)lua_tointeger(L, arg + 2)};
}

/* core.version_beats(timestamp, value, partition, the same of another version) -> boolean */
static int version_beats(lua_State *L) {
  sdm_table_entry a = version_at(L, 1), b = version_at(L, 4);
  lua_pushboolean(L, sdm_version_beats(&a, &b));
  return 1;
}

const luaL_Reg sdml_rules_functions[] = {
    {"sync_next", sync_next}, {"version_beats", version_beats}, {NULL, NULL}};
