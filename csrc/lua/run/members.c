/* Lists the members of a Lua table and of those in it, so that a later edit can be detected
** (lua/sediment/job/window/contents.lua). For each table, the list has the table, the index of its
** last item there, and then its keys and values. */
#include <math.h>

#include "lua/local.h"

enum { LIST = 1, ROOT, SEEN };

/* Appends and pops the table on top. Returns the new length. */
static int add_table(lua_State *L, int length, bool *has_tables) {
  int first = length + 1;
  for (lua_pushnil(L), length += 2; lua_next(L, -2); length += 2) {
    if (lua_istable(L, -1)) *has_tables = true;
    lua_rawseti(L, LIST, length + 2);
    lua_pushvalue(L, -1);
    lua_rawseti(L, LIST, length + 1);
  }
  lua_rawseti(L, LIST, first);
  lua_pushinteger(L, length);
  lua_rawseti(L, LIST, first + 1);
  return length;
}

/* Whether the table on top is data that is not listed yet. A handle is no part of a record. */
static bool visit(lua_State *L) {
  int table = lua_gettop(L);
  lua_pushvalue(L, table);
  lua_rawget(L, SEEN);
  bool is_new = lua_isnil(L, -1) && !lua_rawequal(L, table, ROOT);
  is_new = is_new && !luaL_getmetafield(L, table, "__name");
  lua_settop(L, table);
  lua_pushvalue(L, table);
  lua_pushboolean(L, 1);
  lua_rawset(L, SEEN);
  return is_new;
}

static int last_of(lua_State *L, int first) {
  lua_rawgeti(L, LIST, first + 1);
  int last = (int)lua_tointeger(L, -1);
  lua_pop(L, 1);
  return last;
}

/* core.list_members(list, table) -> the list's length */
static int list_members(lua_State *L) {
  luaL_checktype(L, LIST, LUA_TTABLE);
  luaL_checktype(L, ROOT, LUA_TTABLE);
  lua_settop(L, ROOT);
  lua_pushvalue(L, ROOT);
  bool has_tables = false;
  int length = add_table(L, 0, &has_tables);
  if (has_tables) lua_newtable(L);
  for (int first = 1; has_tables && first < length; first = last_of(L, first) + 1) {
    for (int i = first + 3, last = last_of(L, first); i <= last; i += 2) {
      lua_rawgeti(L, LIST, i);
      if (lua_istable(L, -1) && visit(L)) length = add_table(L, length, &has_tables);
      lua_settop(L, SEEN);
    }
  }
  lua_pushinteger(L, length);
  return 1;
}

static bool is_nan(lua_State *L, int index) {
  return lua_type(L, index) == LUA_TNUMBER && isnan(lua_tonumber(L, index));
}

/* Compares the key and the value on top with two items, and pops the value. */
static bool is_listed(lua_State *L, int at) {
  lua_rawgeti(L, LIST, at);
  lua_rawgeti(L, LIST, at + 1);
  bool is_same_value = lua_rawequal(L, -1, -3) || (is_nan(L, -1) && is_nan(L, -3));
  bool is_same = is_same_value && lua_rawequal(L, -2, -4);
  lua_pop(L, 3);
  return is_same;
}

/* core.has_members(list, length) -> whether the tables are as list_members has found them */
static int has_members(lua_State *L) {
  luaL_checktype(L, LIST, LUA_TTABLE);
  int length = (int)luaL_checkinteger(L, 2);
  for (int at = 1; at < length; lua_pop(L, 1)) {
    int last = last_of(L, at);
    lua_rawgeti(L, LIST, at);
    luaL_checktype(L, -1, LUA_TTABLE);
    for (lua_pushnil(L), at += 2; lua_next(L, -2); at += 2) {
      if (at > last || !is_listed(L, at)) return sdml_false(L);
    }
    if (at <= last) return sdml_false(L);
  }
  lua_pushboolean(L, 1);
  return 1;
}

const luaL_Reg sdml_members_functions[] = {
    {"list_members", list_members}, {"has_members", has_members}, {NULL, NULL}};
