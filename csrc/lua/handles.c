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

void sdml_note_watched_write(sdml_store *s, const sdm_topic *topic) {
  const char *name = topic ? sdm_topic_name(topic) : "";
  bool is_internal = name[0] == '_' && name[1] == '_';
  if (!is_internal && !s->written[0]) snprintf(s->written, sizeof s->written, "%s", name);
}

/* core.watch_writes(store, begins) -> at the end, the first topic that this coroutine has written
** through the store meanwhile, if any. The store may have been closed. */
int sdml_watch_writes(lua_State *L) {
  sdml_store *s = luaL_checkudata(L, 1, SDML_STORE);
  if (lua_toboolean(L, 2)) {
    s->watched = L;
    s->written[0] = '\0';
    return 0;
  }
  if (s->watched != L) return 0; /* Another job has begun a watch while this one yielded. */
  s->watched = NULL;
  if (!s->written[0]) return 0;
  lua_pushstring(L, s->written);
  return 1;
}
