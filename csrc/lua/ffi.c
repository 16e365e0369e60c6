/* What lua/sediment/topic/compiled.lua needs to call the module through LuaJIT's FFI. */
#include "lua/table/dict.h"
#include "lua/table/range.h"
#include "lua/transaction/transaction.h"
#include "lua_common/times.h"
#include "os/signals.h"

typedef void any_function(void);

static const struct {
  const char *name;
  any_function *address;
} FUNCTIONS[] = {
    {"append", (any_function *)sdml_ffi_append},
    {"dict_get", (any_function *)sdml_ffi_dict_get},
    {"dict_incr", (any_function *)sdml_ffi_dict_incr},
    {"dict_set", (any_function *)sdml_ffi_dict_set},
    {"digest", (any_function *)sdml_ffi_digest},
    {"map_add", (any_function *)sdml_ffi_map_add},
    {"map_get", (any_function *)sdml_ffi_map_get},
    {"map_get_current", (any_function *)sdml_ffi_map_get_current},
    {"map_incr", (any_function *)sdml_ffi_map_incr},
    {"map_is_current", (any_function *)sdml_ffi_map_is_current},
    {"map_put", (any_function *)sdml_ffi_map_put},
    {"map_next", (any_function *)sdml_ffi_map_next},
    {"step", (any_function *)sdml_ffi_step},
    {"lease_step", (any_function *)sdml_ffi_lease_step},
    {"caught_signal", (any_function *)sdm_caught_signal},
    {"transaction_add", (any_function *)sdml_ffi_transaction_add},
    {"transaction_add_integer", (any_function *)sdml_ffi_transaction_add_integer},
    {"transaction_apply", (any_function *)sdml_ffi_transaction_apply},
    {"transaction_clear", (any_function *)sdml_ffi_transaction_clear},
    {"transaction_commit", (any_function *)sdml_ffi_transaction_commit},
    {"transaction_get", (any_function *)sdml_ffi_transaction_get},
    {"transaction_guard", (any_function *)sdml_ffi_transaction_guard},
    {"transaction_incr", (any_function *)sdml_ffi_transaction_incr},
    {"transaction_owns", (any_function *)sdml_ffi_transaction_owns},
    {"transaction_put", (any_function *)sdml_ffi_transaction_put},
    {"transaction_put_number", (any_function *)sdml_ffi_transaction_put_number},
    {"transaction_read", (any_function *)sdml_ffi_transaction_read},
    {"transaction_start", (any_function *)sdml_ffi_transaction_start},
    {"ttl_ms", (any_function *)sdml_ffi_ttl_ms},
    {"view_may_fail", (any_function *)sdml_ffi_view_may_fail},
};

/* core.failure(code) -> nil, message, code of an FFI call that has just failed */
static int failure(lua_State *L) { return sdml_fail(L, (int)luaL_checkinteger(L, 1)); }

/* core.wrap_iterators(f): records() returns f(reader) from now on */
static int wrap_iterators(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  lua_settop(L, 1);
  lua_setfield(L, LUA_REGISTRYINDEX, SDML_ITERATOR_WRAPPER);
  return 0;
}

/* Addresses are strings, because a light userdata cannot hold every address on AArch64. */
void sdml_open_ffi(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"failure", failure}, {"wrap_iterators", wrap_iterators}, {NULL, NULL}};
  sdml_functions(L, functions);
  luaL_getmetatable(L, SDML_TOPIC);
  lua_setfield(L, -2, "topic_metatable");
  lua_newtable(L);
  for (size_t i = 0; i < sizeof FUNCTIONS / sizeof *FUNCTIONS; i++) {
    lua_pushlstring(L, (const char *)&FUNCTIONS[i].address, sizeof FUNCTIONS[i].address);
    lua_setfield(L, -2, FUNCTIONS[i].name);
  }
  lua_setfield(L, -2, "addresses");
}
