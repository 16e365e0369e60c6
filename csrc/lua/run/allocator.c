/* A cache of small blocks in front of Lua 5.4's allocator, for `sediment run`. Each record takes
** four blocks, and the collector frees them in bursts that overflow malloc's own cache. */
#include "lua/local.h"

enum { BLOCK_MAX = 512, CACHED_MAX = 4 << 20 };

/* Blocks come from the original allocator and keep their exact size, so either can free them. */
static struct {
  lua_Alloc original;
  void *free_lists[BLOCK_MAX + 1];
  size_t bytes;
} cache;

static void *allocate(void *context, void *block, size_t old_size, size_t size) {
  if (!block && size == 0) return NULL;
  if (!block && size <= BLOCK_MAX && cache.free_lists[size]) {
    block = cache.free_lists[size];
    cache.free_lists[size] = *(void **)block;
    cache.bytes -= size;
    return block;
  }
  if (size > 0 || old_size > BLOCK_MAX || old_size < sizeof block || cache.bytes > CACHED_MAX) {
    return cache.original(context, block, old_size, size);
  }
  *(void **)block = cache.free_lists[old_size];
  cache.free_lists[old_size] = block;
  cache.bytes += old_size;
  return NULL;
}

/* core.cache_allocations(); only the first call in a process has an effect. */
static int cache_allocations(lua_State *L) {
  void *context;
  if (LUA_VERSION_NUM < 504 || cache.original) return 0;
  cache.original = lua_getallocf(L, &context);
  lua_setallocf(L, allocate, context);
  return 0;
}

void sdml_add_allocator(lua_State *L) {
  lua_pushcfunction(L, cache_allocations);
  lua_setfield(L, -2, "cache_allocations");
}
