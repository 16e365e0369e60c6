/* The differences between LuaJIT and Lua 5.3 to 5.5 that the binding meets. */
#ifndef SDM_LUA_COMMON_COMPAT_H
#define SDM_LUA_COMMON_COMPAT_H

#include <lauxlib.h>
#include <lua.h>
#include <stdint.h>

#if LUA_VERSION_NUM != 501 && (LUA_VERSION_NUM < 503 || LUA_VERSION_NUM > 505)
#error "Sediment needs Lua 5.3, 5.4, 5.5 or LuaJIT; these headers belong to another Lua version"
#endif

/* A userdata's companion table: what it keeps alive. Pushes it, or pops it off. */
#if LUA_VERSION_NUM >= 503
#define sdml_getcompanion(L, index) lua_getuservalue(L, index)
#define sdml_setcompanion(L, index) lua_setuservalue(L, index)
#else
#define sdml_getcompanion(L, index) lua_getfenv(L, index)
#define sdml_setcompanion(L, index) lua_setfenv(L, index)
#define lua_rawlen lua_objlen
#define luaL_checkversion(L) ((void)(L))
#endif

/* Lua 5.5 takes the seed of its string hashes from the caller. */
#if LUA_VERSION_NUM >= 505
#define sdml_newstate(allocate, context) lua_newstate(allocate, context, luaL_makeseed(NULL))
#else
#define sdml_newstate(allocate, context) lua_newstate(allocate, context)
#endif

/* Offsets, times and sizes are Lua numbers: integers where Lua has them. */
#if LUA_VERSION_NUM >= 503
#define sdml_pushint(L, n) lua_pushinteger(L, (lua_Integer)(n))
#define sdml_isint(L, index) lua_isinteger(L, index)
#define sdml_toint(L, index) ((int64_t)lua_tointeger(L, index))
#else
#define sdml_pushint(L, n) lua_pushnumber(L, (lua_Number)(n))
#define sdml_isint(L, index) ((void)(L), (void)(index), 0)
#define sdml_toint(L, index) ((void)(L), (void)(index), (int64_t)0)
#endif

#endif
