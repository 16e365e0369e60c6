#include "lua/table/array_marks.h"

static const char ARRAY_META[] = "sediment.array";

void sdml_push_array_meta(lua_State *L) {
  luaL_checkstack(L, 2, "a JSON value");
  lua_getfield(L, LUA_REGISTRYINDEX, ARRAY_META);
  if (!lua_isnil(L, -1)) return;
  lua_pop(L, 1);
  lua_newtable(L); /* luaL_newmetatable would add a __name, which changes messages. */
  lua_pushvalue(L, -1);
  lua_setfield(L, LUA_REGISTRYINDEX, ARRAY_META);
}

/* Compares the value on top, which it pops, with the one that was at `index` before the push. */
static bool pop_equal(lua_State *L, int index) {
  bool is_equal = lua_rawequal(L, index < 0 ? index - 1 : index, -1);
  lua_pop(L, 1);
  return is_equal;
}

bool sdml_is_array_meta(lua_State *L, int index) {
  sdml_push_array_meta(L);
  return pop_equal(L, index);
}

/* Replaces the value on top with its field, or with nil if it is no table. */
static void select_field(lua_State *L, const char *name) {
  if (lua_istable(L, -1)) {
    lua_pushstring(L, name);
    lua_rawget(L, -2);
  } else {
    lua_pushnil(L);
  }
  lua_remove(L, -2);
}

bool sdml_push_cjson_constant(lua_State *L, sdm_saved_type type) {
  static const char *const MODULES[] = {"cjson", "cjson.safe"};
  static const char *const NAMES[] = {[SDM_SAVED_EMPTY_ARRAY] = "empty_array",
                                      [SDM_SAVED_ARRAY_MT] = "array_mt",
                                      [SDM_SAVED_EMPTY_ARRAY_MT] = "empty_array_mt"};
  int expected = type == SDM_SAVED_EMPTY_ARRAY ? LUA_TLIGHTUSERDATA : LUA_TTABLE;
  luaL_checkstack(L, 2, "a JSON value");
  for (size_t i = 0; i < sizeof MODULES / sizeof *MODULES; i++) {
    lua_getfield(L, LUA_REGISTRYINDEX, "_LOADED"); /* package.loaded, which a host may hide */
    select_field(L, MODULES[i]);
    select_field(L, NAMES[type]);
    if (lua_type(L, -1) == expected) return true;
    lua_pop(L, 1);
  }
  return false;
}

bool sdml_is_cjson_constant(lua_State *L, int index, sdm_saved_type type) {
  return sdml_push_cjson_constant(L, type) && pop_equal(L, index);
}
