/* Finds the failures of a script's files, which the script itself may have ignored. */
#include <errno.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <string.h>

#include "lua/local.h"
#include "os/user_file.h"

/* core.take_stream_error(open file) -> whether a call has failed since the last time, the mode
** of its buffer as for setvbuf, and whether that holds output. In LuaJIT the file may have another
** metatable, so only the caller can check its type. */
static int take_stream_error(lua_State *L) {
  luaL_checktype(L, 1, LUA_TUSERDATA);
  FILE *stream = *(FILE **)lua_touserdata(L, 1);
  bool has_failed = ferror(stream);
  if (has_failed) clearerr(stream);
  lua_pushboolean(L, has_failed);
  bool has_buffer = __fbufsize(stream) > 1;
  lua_pushstring(L, !has_buffer ? "no" : __flbf(stream) ? "line" : "full");
  lua_pushboolean(L, __fpending(stream) > 0);
  return 3;
}

/* core.check_stream_space(open file, path, more bytes)
**   -> a message if the disk has no space for the file's buffer and that many more */
static int check_stream_space(lua_State *L) {
  luaL_checktype(L, 1, LUA_TUSERDATA);
  FILE *stream = *(FILE **)lua_touserdata(L, 1);
  const char *path = luaL_checkstring(L, 2);
  size_t size = __fpending(stream) + (size_t)luaL_checkinteger(L, 3);
  if (size == 0 || !sdm_user_file_lacks_space(fileno(stream), path, size)) return 0;
  lua_pushstring(L, strerror(ENOSPC));
  return 1;
}

#if LUA_VERSION_NUM >= 503

enum { ORIGINAL_CLOSE = 1, OBSERVER };

/* Pushes the table that has those two for the file at index 1. */
static void push_entry(lua_State *L) {
  if (!luaL_getsubtable(L, LUA_REGISTRYINDEX, "sediment.watched_files")) {
    lua_createtable(L, 0, 1);
    lua_pushliteral(L, "k");
    lua_setfield(L, -2, "__mode");
    lua_setmetatable(L, -2);
  }
  lua_pushvalue(L, 1);
  if (lua_rawget(L, -2) == LUA_TNIL) {
    lua_pop(L, 1);
    lua_createtable(L, 2, 0);
    lua_pushvalue(L, 1);
    lua_pushvalue(L, -2);
    lua_rawset(L, -4);
  }
  lua_remove(L, -2);
}

/* The closing function of a watched file. */
static int close_and_report(lua_State *L) {
  enum { ENTRY = 2 };
  luaL_Stream *file = lua_touserdata(L, 1);
  bool has_failed = ferror(file->f);
  lua_settop(L, 1);
  push_entry(L);
  lua_rawgeti(L, ENTRY, ORIGINAL_CLOSE);
  lua_pushvalue(L, 1);
  lua_call(L, 1, LUA_MULTRET);
  int count = lua_gettop(L) - ENTRY;
  lua_rawgeti(L, ENTRY, OBSERVER);
  lua_pushboolean(L, has_failed);
  for (int i = 1; i <= count; i++) lua_pushvalue(L, ENTRY + i);
  lua_call(L, count + 1, 0);
  return count;
}

/* core.watch_close(open file, observer); see job/hosted/close_watch.lua */
static int watch_close(lua_State *L) {
  luaL_Stream *file = luaL_checkudata(L, 1, LUA_FILEHANDLE);
  luaL_argcheck(L, file->closef, 1, "the file is closed");
  luaL_checktype(L, 2, LUA_TFUNCTION);
  push_entry(L);
  lua_pushvalue(L, 2);
  lua_rawseti(L, -2, OBSERVER);
  if (file->closef == close_and_report) return 0;
  lua_pushcfunction(L, file->closef);
  lua_rawseti(L, -2, ORIGINAL_CLOSE);
  file->closef = close_and_report;
  return 0;
}

#endif

const luaL_Reg sdml_streams_functions[] = {
    {"take_stream_error", take_stream_error},
    {"check_stream_space", check_stream_space},
#if LUA_VERSION_NUM >= 503
    {"watch_close", watch_close},
#endif
    {NULL, NULL},
};
