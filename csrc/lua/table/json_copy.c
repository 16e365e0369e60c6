/* Copies a decoded value together with its marks (serde/json/marks.lua), which costs less than
** decoding its text again. The value has no cycle, and nobody changes it or its marks. */
#include "lua/local.h"

enum { STACKED_MAX = 32 }; /* members that wait on the stack until their number is known */

#define ARRAYS lua_upvalueindex(1)
#define SPELLINGS lua_upvalueindex(2)
#define DECIMALS lua_upvalueindex(3)
#define DIGITS lua_upvalueindex(4)
#define QUOTED lua_upvalueindex(5)

/* Each function finds the original at the stack index `from`, and its copy at `from + 1`. */

/* marks[copy] = marks[original]. Returns whether there is such a mark. */
static inline bool share_mark(lua_State *L, int marks, int from) {
  lua_pushvalue(L, from);
  lua_rawget(L, marks);
  bool is_marked = !lua_isnil(L, -1);
  if (is_marked) {
    lua_pushvalue(L, from + 1);
    lua_pushvalue(L, -2);
    lua_rawset(L, marks);
  }
  lua_pop(L, 1);
  return is_marked;
}

static void push_copy(lua_State *L, int from);

/* Replaces the table on top with its copy. */
static void replace_with_copy(lua_State *L) {
  int original = lua_gettop(L);
  push_copy(L, original);
  lua_replace(L, original);
}

static void push_array(lua_State *L, int from, int length) {
  lua_createtable(L, length, 0);
  for (int i = 1; i <= length; i++) {
    lua_rawgeti(L, from, i);
    if (lua_istable(L, -1)) replace_with_copy(L);
    lua_rawseti(L, from + 1, i);
  }
}

/* Copies the members after the key on top, which it pops. */
static void copy_members(lua_State *L, int from) {
  while (lua_next(L, from)) {
    if (lua_istable(L, -1)) replace_with_copy(L);
    lua_pushvalue(L, -2);
    lua_insert(L, -2);
    lua_rawset(L, from + 1);
  }
}

/* Growing a table costs more than filling it, so the first members are counted before it is
** created. Only a few levels do that, since the stack of LuaJIT is small. Returns their number. */
static int push_object(lua_State *L, int from) {
  int count = 0, count_max = from < 8 * STACKED_MAX ? STACKED_MAX : 1;
  luaL_checkstack(L, 2 * count_max + 8, "a JSON value");
  lua_pushnil(L); /* the place of the copy */
  lua_pushnil(L);
  while (count < count_max && lua_next(L, from)) {
    if (lua_istable(L, -1)) replace_with_copy(L);
    lua_pushvalue(L, -2);
    count++;
  }
  lua_createtable(L, 0, count);
  lua_replace(L, from + 1);
  if (count == count_max) copy_members(L, from);
  for (int i = 0; i < count; i++) lua_rawset(L, from + 1);
  return count;
}

/* The original is on top. A decoded table has either items or members. */
static void push_copy(lua_State *L, int from) {
  int length = (int)lua_rawlen(L, from);
  bool has_members = false;
  if (length > 0) {
    luaL_checkstack(L, 8, "a JSON value");
    push_array(L, from, length);
  } else {
    has_members = push_object(L, from) > 0;
  }
  if (!has_members && !share_mark(L, ARRAYS, from) && lua_getmetatable(L, from))
    lua_setmetatable(L, from + 1);
  if (share_mark(L, SPELLINGS, from)) share_mark(L, DECIMALS, from);
  if (share_mark(L, DIGITS, from)) share_mark(L, QUOTED, from);
}

static int copy(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  lua_settop(L, 1);
  push_copy(L, 1);
  return 1;
}

/* core.json_copier(arrays, spellings, decimals, digits, quoted) -> function(table) -> its copy */
int sdml_json_copier(lua_State *L) {
  enum { ARGUMENTS = 5 };
  for (int i = 1; i <= ARGUMENTS; i++) luaL_checktype(L, i, LUA_TTABLE);
  lua_settop(L, ARGUMENTS);
  lua_pushcclosure(L, copy, ARGUMENTS);
  return 1;
}
