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

/* core.bookmark(store, group, topic name) -> offset, producer | -1 | nil, message, code */
int sdkl_bookmark(lua_State *L) {
  lua_settop(L, 3);
  sdkl_store *s = sdkl_store_check(L, 1);
  const char *group = sdml_text(L, 2, 2, "id"), *topic = sdml_text(L, 3, 3, "topic");
  sdkl_request *r = sdkl_new_request(L);
  int rc = sdkl_question(L, s, r, sdk_bookmark_request, group);
  if (rc < 0) return sdml_fail(L, rc);
  sdk_commit found;
  int64_t offset = sdk_bookmark_offset(r->request, topic, &found);
  sdml_pushint(L, offset);
  if (offset < 0 || found.metadata_size == 0) return sdkl_drop_request(r, 1);
  lua_pushlstring(L, found.metadata, found.metadata_size);
  return sdkl_drop_request(r, 2);
}

/* core.bookmark_producer(store [, is_previous]) -> its id and epoch as text | nil */
int sdkl_bookmark_producer(lua_State *L) {
  char text[SDK_BOOKMARK_TEXT];
  size_t size = sdk_bookmark_producer(sdkl_store_check(L, 1)->client, lua_toboolean(L, 2), text);
  lua_pushstring(L, size > 0 ? text : NULL);
  return 1;
}
