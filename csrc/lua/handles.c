/* Checks that an argument is an open store or topic. */
#include <stdio.h>

#include "lua/local.h"

sdml_store *sdml_store_check(lua_State *L, int arg) {
  sdml_store *s = sdml_object_at(L, arg, SDML_STORE);
  if (!s) s = luaL_checkudata(L, arg, SDML_STORE);
  if (s->closed) sdml_use_after_close(L, "store");
  return s;
}

sdml_topic *sdml_topic_require_open(lua_State *L, sdml_topic *t) {
  if (t->store->closed) sdml_use_after_close(L, "store");
  if (!t->topic) sdml_use_after_close(L, "topic");
  return t;
}

/* The clock is asked first, since it is the caller's function and may do anything, even close
** the store. */
sdml_topic *sdml_topic_self(lua_State *L, int64_t *now) {
  sdml_topic *t = sdml_self(L, SDML_TOPIC);
  if (t->store->has_clock) sdml_topic_require_open(L, t);
  *now = sdml_now(L, 1, t->store);
  return sdml_topic_require_open(L, t);
}

sdml_topic *sdml_topic_check(lua_State *L, int arg) {
  sdml_topic *t = sdml_object_at(L, arg, SDML_TOPIC);
  return sdml_topic_require_open(L, t ? t : luaL_checkudata(L, arg, SDML_TOPIC));
}

int sdml_log_check(lua_State *L, sdm_log **log) {
  sdml_topic *t = sdml_topic_check(L, 1);
  int64_t partition = sdml_int(L, 2, 2, "partition");
  return sdm_topic_log(t->topic, (int32_t)partition, sdml_last_now(t->store), log);
}

/* core.guard_writes(store, begins): meanwhile, Lua checks each write beforehand
** (lua/sediment/base/watched_writes.lua). The store may have been closed. */
int sdml_guard_writes(lua_State *L) {
  sdml_store *s = luaL_checkudata(L, 1, SDML_STORE);
  s->guards += lua_toboolean(L, 2) ? 1 : -1;
  return 0;
}
