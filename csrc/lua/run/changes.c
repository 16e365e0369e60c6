/* Finds the edits of a Lua table (lua/sediment/job/window/tracked_value.lua). */
#include "lua/local.h"

enum { NODES = 1, CHANGES, ROOT, ROOT_NODE };          /* the arguments */
enum { NODE_MEMBERS = 1, NODE_COUNT, NODE_METATABLE }; /* the fields of a node */

/* For the key and value on top of the stack. */
static void add_change(lua_State *L, int node, int *length) {
  const int items[] = {node, -2, -1};
  for (int i = 0; i < 3; i++) {
    lua_pushvalue(L, items[i]);
    lua_rawseti(L, CHANGES, ++*length);
  }
}

static void compare_metatable(lua_State *L, int node, int *length) {
  lua_rawgeti(L, node, NODE_METATABLE);
  if (!lua_getmetatable(L, node - 1)) lua_pushnil(L);
  if (!lua_rawequal(L, -1, -2)) {
    lua_pushnil(L);
    lua_pushnil(L);
    add_change(L, node, length);
  }
  lua_settop(L, node);
}

static void add_removed(lua_State *L, int node, int *length) {
  for (lua_pushnil(L); lua_next(L, node + 1); lua_pop(L, 1)) {
    lua_pop(L, 1);
    lua_pushvalue(L, -1);
    lua_rawget(L, node - 1);
    if (lua_isnil(L, -1)) add_change(L, node, length);
  }
}

/* The stack ends with a table and its node. It descends only into members that are unchanged, so
** the nodes bound its depth. */
static void compare(lua_State *L, int *length) {
  int node = lua_gettop(L), members = node + 1, key = node + 2, value = node + 3, old = node + 4;
  luaL_checkstack(L, 8, NULL);
  luaL_checktype(L, node, LUA_TTABLE);
  compare_metatable(L, node, length);
  lua_rawgeti(L, node, NODE_COUNT);
  lua_Integer missing = lua_tointeger(L, -1);
  lua_pop(L, 1);
  lua_rawgeti(L, node, NODE_MEMBERS);
  for (lua_pushnil(L); lua_next(L, node - 1); lua_settop(L, key)) {
    lua_pushvalue(L, key);
    lua_rawget(L, members);
    int type = lua_type(L, old);
    missing -= type != LUA_TNIL;
    bool is_same = lua_rawequal(L, value, old);
    if (is_same && type == LUA_TNUMBER) is_same = sdml_isint(L, value) == sdml_isint(L, old);
    if (!is_same) {
      lua_pop(L, 1);
      add_change(L, node, length);
    } else if (type == LUA_TTABLE) {
      lua_rawget(L, NODES);
      compare(L, length);
    }
  }
  if (missing > 0) add_removed(L, node, length);
}

/* core.find_changes(nodes by table, changes, table, its node) -> the length of `changes`
** Each change is a node, a key and the new value. The key is nil for another metatable. */
int sdml_find_changes(lua_State *L) {
  int length = 0;
  for (int arg = NODES; arg <= ROOT_NODE; arg++) luaL_checktype(L, arg, LUA_TTABLE);
  lua_settop(L, ROOT_NODE);
  compare(L, &length);
  lua_pushinteger(L, length);
  return 1;
}
