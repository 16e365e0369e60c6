/* The module cache_peers: the sides of the benchmark whose loops run fastest in C. */
#ifndef BENCH_CACHE_PEERS_H
#define BENCH_CACHE_PEERS_H

#include <lauxlib.h>

int peer_lmdb_open(lua_State *L);    /* (directory) */
int peer_lmdb_replay(lua_State *L);  /* (file of lines KEY TAB VALUE; an empty value deletes) */
int peer_lmdb_get(lua_State *L);     /* (key) -> value | nil */
int peer_lmdb_scan(lua_State *L);    /* (table) -> the table, with every key */
int peer_kafka_replay(lua_State *L); /* (table, servers, topic) -> the table, with the state */

#endif
