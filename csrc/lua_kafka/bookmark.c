/* Bookmarks of a store's transactions; see kafka/bookmark.h. */
#include "kafka/bookmark.h"

#include "lua_kafka/sdkl.h"

/* core.prepare_bookmark(store) */
int sdkl_prepare_bookmark(lua_State *L) {
  sdk_bookmark_prepare(sdkl_store_check(L, 1)->client);
  return 0;
}

/* core.keep_bookmark(store [, topic name]) */
int sdkl_keep_bookmark(lua_State *L) {
  const char *topic = luaL_optstring(L, 2, NULL);
  sdk_bookmark_keep(sdkl_store_check(L, 1)->client, topic);
  return 0;
}

/* core.bookmark(store, transactional id, topic name) -> offset or -1 | nil, message, code */
int sdkl_bookmark(lua_State *L) {
  lua_settop(L, 3);
  sdkl_store *s = sdkl_store_check(L, 1);
  const char *group = sdml_text(L, 2, 2, "id"), *topic = sdml_text(L, 3, 3, "topic");
  sdkl_request *r = sdkl_new_request(L);
  int rc = sdkl_question(L, s, r, sdk_bookmark_request, group);
  if (rc < 0) return sdml_fail(L, rc);
  sdml_pushint(L, sdk_bookmark_offset(s->client, r->request, topic));
  return sdkl_drop_request(r, 1);
}
