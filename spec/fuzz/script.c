#include "fuzz/script.h"

#include <lauxlib.h>
#include <lualib.h>
#include <stdio.h>

int luaopen_sediment_core(lua_State *L);

static void must_succeed(lua_State *L, int status) {
  if (status != LUA_OK) fprintf(stderr, "%s\n", luaL_tolstring(L, -1, NULL));
  MUST(status == LUA_OK);
}

void fuzz_run_script(const char *path, const uint8_t *data, size_t size) {
  static lua_State *L;
  if (!L) {
    L = luaL_newstate();
    luaL_openlibs(L);
    luaL_requiref(L, "sediment.core", luaopen_sediment_core, 0);
    lua_settop(L, 0);
    must_succeed(L, luaL_dofile(L, path));
  }
  lua_pushvalue(L, 1);
  lua_pushlstring(L, (const char *)data, size);
  must_succeed(L, lua_pcall(L, 1, 0, 0));
  /* libFuzzer runs a slow leak check after an input that allocates more than it frees. */
  lua_gc(L, LUA_GCCOLLECT, 0);
}
