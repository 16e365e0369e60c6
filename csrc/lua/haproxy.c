/* What scheduler/haproxy.lua and scheduler/guard.lua cannot do in Lua. HAProxy has no LuaJIT. */
#include <string.h>

#include "lua/local.h"

#if LUA_VERSION_NUM >= 503

/* HAProxy kills a sample fetch that sleeps, and its Lua API does not report whether the caller is
** one. Its threads point to a struct hlua (include/haproxy/hlua-t.h), which begins like this in
** versions 2.5 to 3.4. */
typedef struct context {
  lua_State *thread;
  int state_id, thread_ref, private_ref, nargs;
  unsigned flags;
} context;

enum { RUNNING = 0x01, NO_YIELD = 0x20 };

static int no_context(lua_State *L) {
  lua_pushnil(L);
  return 1;
}

/* core.haproxy_context() -> whether the caller may sleep, the registry index of its thread | nil
** Returns nil if HAProxy did not resume this thread, or has another layout. Only for HAProxy. */
static int haproxy_context(lua_State *L) {
  const context *c;
  memcpy(&c, lua_getextraspace(L), sizeof(void *));
  if (!c || c->thread != L || !(c->flags & RUNNING)) return no_context(L);
  lua_rawgeti(L, LUA_REGISTRYINDEX, c->thread_ref);
  if (lua_tothread(L, -1) != L) return no_context(L);
  lua_pushboolean(L, !(c->flags & NO_YIELD) && lua_isyieldable(L));
  lua_pushinteger(L, c->thread_ref);
  return 2;
}

/* core.unhook(): for code below pcall_unhooked, after the host has resumed it */
static int unhook(lua_State *L) {
  lua_sethook(L, NULL, 0, 0);
  return 0;
}

enum { HOOK = 1, MASK, COUNT, STATUS };

/* The hook waits on the Lua stack, since a yield unwinds the C stack. */
typedef union saved_hook {
  lua_Hook function;
  void *pointer;
} saved_hook;

static int restore_hook(lua_State *L, int status, lua_KContext unused) {
  (void)unused;
  saved_hook hook = {.pointer = lua_touserdata(L, HOOK)};
  lua_sethook(L, hook.function, (int)lua_tointeger(L, MASK), (int)lua_tointeger(L, COUNT));
  luaL_checkstack(L, 1, NULL);
  lua_pushboolean(L, status == LUA_OK || status == LUA_YIELD);
  lua_replace(L, STATUS);
  return lua_gettop(L) - COUNT;
}

/* core.pcall_unhooked(expire, f, ...): pcall with the thread's hook suspended. Restoring a count
** hook restarts its count; with `expire`, it fires at the next instruction instead. */
static int pcall_unhooked(lua_State *L) {
  luaL_checktype(L, 2, LUA_TFUNCTION);
  saved_hook hook = {.function = lua_gethook(L)};
  lua_pushlightuserdata(L, hook.pointer);
  lua_pushinteger(L, lua_gethookmask(L));
  lua_pushinteger(L, lua_toboolean(L, 1) ? 1 : lua_gethookcount(L));
  lua_rotate(L, 1, COUNT);
  unhook(L);
  int status = lua_pcallk(L, lua_gettop(L) - STATUS - 1, LUA_MULTRET, 0, 0, restore_hook);
  return restore_hook(L, status, 0);
}

const luaL_Reg sdml_haproxy_functions[] = {{"haproxy_context", haproxy_context},
                                           {"unhook", unhook},
                                           {"pcall_unhooked", pcall_unhooked},
                                           {NULL, NULL}};

#else

const luaL_Reg sdml_haproxy_functions[] = {{NULL, NULL}};

#endif
