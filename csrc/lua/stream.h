/* The C stream of a Lua file. */
#ifndef SDM_LUA_STREAM_H
#define SDM_LUA_STREAM_H

#include <lauxlib.h>
#include <lualib.h>
#include <stdio.h>

/* The file must be open. On both Luas its userdata begins with the stream. */
static inline FILE *sdml_stream_check(lua_State *L, int arg) {
  return *(FILE **)luaL_checkudata(L, arg, LUA_FILEHANDLE);
}

#endif
