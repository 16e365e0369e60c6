/* A cache of small blocks in front of Lua 5.4's allocator, active only during core.pooled. A record
** takes four blocks, and the collector frees them in bursts that overflow malloc's own cache. */
#include <string.h>

#include "lua/local.h"

enum { BLOCK_MAX = 256, CACHED_MAX = 1 << 20 };

/* Blocks come from the host's allocator and keep their exact size, so either can free them. */
typedef struct pool {
  lua_Alloc host;
  void *context;
  bool active, closed;
  size_t bytes;
  void *free_lists[BLOCK_MAX + 1];
} pool;

static void *take(pool *p, size_t size) {
  void *block = p->free_lists[size];
  p->free_lists[size] = *(void **)block;
  p->bytes -= size;
  return block;
}

__attribute__((noinline)) static void drain(pool *p) {
  for (size_t size = 0; size <= BLOCK_MAX; size++) {
    while (p->free_lists[size]) p->host(p->context, take(p, size), size, 0);
  }
}

static void *allocate(void *context, void *block, size_t old_size, size_t size) {
  pool *p = context;
  if (!block && size == 0) return NULL;
  if (!block && size <= BLOCK_MAX && p->free_lists[size]) return take(p, size);
  if (size > 0 || old_size > BLOCK_MAX || old_size < sizeof block) {
    return p->host(p->context, block, old_size, size);
  }
  *(void **)block = p->free_lists[old_size];
  p->free_lists[old_size] = block;
  p->bytes += old_size;
  if (p->bytes > CACHED_MAX) drain(p);
  return NULL;
}

/* core.pooled(f, ...) -> the results of f(...), which must not yield */
static int pooled(lua_State *L) {
  pool *p = lua_touserdata(L, lua_upvalueindex(1));
  void *context;
  luaL_checkany(L, 1);
  /* The allocator differs in a nested call, and if the host has replaced it. */
  if (LUA_VERSION_NUM < 504 || p->closed || lua_getallocf(L, &context) != p->host ||
      context != p->context) {
    lua_call(L, lua_gettop(L) - 1, LUA_MULTRET);
    return lua_gettop(L);
  }
  p->active = true;
  lua_setallocf(L, allocate, p);
  int status = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
  lua_setallocf(L, p->host, p->context);
  p->active = false;
  return status == 0 ? lua_gettop(L) : lua_error(L);
}

/* os.exit can close the state during a pooled call. */
static int pool_gc(lua_State *L) {
  pool *p = lua_touserdata(L, 1);
  if (p->active) lua_setallocf(L, p->host, p->context);
  p->closed = true;
  drain(p);
  return 0;
}

void sdml_add_pool(lua_State *L) {
  pool *p = memset(lua_newuserdata(L, sizeof *p), 0, sizeof *p);
  p->host = lua_getallocf(L, &p->context);
  lua_newtable(L);
  lua_pushcfunction(L, pool_gc);
  lua_setfield(L, -2, "__gc");
  lua_setmetatable(L, -2);
  lua_pushcclosure(L, pooled, 1);
  lua_setfield(L, -2, "pooled");
}
