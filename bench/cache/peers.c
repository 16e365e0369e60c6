/* The entry point of the module cache_peers. */
#include "peers.h"

#include <time.h>

static int now_ms(lua_State *L) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  lua_pushnumber(L, (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6);
  return 1;
}

/* new_table(keys) -> a table with room for them */
static int new_table(lua_State *L) {
  lua_createtable(L, 0, (int)luaL_checkinteger(L, 1));
  return 1;
}

[[gnu::visibility("default")]] int luaopen_cache_peers(lua_State *L);

int luaopen_cache_peers(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"now_ms", now_ms},
      {"new_table", new_table},
      {"lmdb_open", peer_lmdb_open},
      {"lmdb_replay", peer_lmdb_replay},
      {"lmdb_get", peer_lmdb_get},
      {"lmdb_scan", peer_lmdb_scan},
      {"kafka_replay", peer_kafka_replay},
      {NULL, NULL},
  };
  luaL_newlib(L, functions);
  return 1;
}
