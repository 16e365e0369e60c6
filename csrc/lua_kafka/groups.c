/* Consumer groups of a cluster. */
#include <string.h>

#include "lua_kafka/sdkl.h"

static int list_groups(sdk_client *c, const void *of, sdk_request **out) {
  (void)of;
  return sdk_list_groups(c, out);
}

static int describe_group(sdk_client *c, const void *group, sdk_request **out) { return sdk_describe_group(c, group, out); }
static int list_commits(sdk_client *c, const void *group, sdk_request **out) { return sdk_group_commits(c, group, out); }
static int delete_group(sdk_client *c, const void *group, sdk_request **out) { return sdk_delete_group(c, group, out); }

/* core.groups(store) -> {names} | nil, message, code */
int sdkl_groups(lua_State *L) {
  const char *name;
  lua_settop(L, 1);
  sdkl_store *s = sdkl_store_check(L, 1);
  sdkl_request *r = sdkl_new_request(L);
  int rc = sdkl_question(L, s, r, list_groups, NULL);
  if (rc < 0) return sdml_fail(L, rc);
  lua_newtable(L);
  for (size_t i = 0; (name = sdk_group_at(r->request, i)) != NULL; i++) {
    lua_pushstring(L, name);
    lua_rawseti(L, -2, (int)i + 1);
  }
  sdkl_drop_request(r, 0);
  return 1;
}

/* core.group_is_active(store, name) -> whether it has members | nothing if it is not listed | nil, message, code */
int sdkl_group_is_active(lua_State *L) {
  lua_settop(L, 2);
  sdkl_store *s = sdkl_store_check(L, 1);
  const char *group = sdml_text(L, 2, 2, "name"), *name;
  sdkl_request *r = sdkl_new_request(L);
  int rc = sdkl_question(L, s, r, list_groups, NULL);
  if (rc < 0) return sdml_fail(L, rc);
  size_t i = 0;
  while ((name = sdk_group_at(r->request, i)) != NULL && strcmp(name, group) != 0) i++;
  if (name) lua_pushboolean(L, sdk_group_is_active_at(r->request, i));
  return sdkl_drop_request(r, name ? 1 : 0);
}

enum { ASSIGNED = 3 };                    /* stack index of the set of assigned topics */

static void collect_assigned(lua_State *L, const sdk_request *r, size_t member) {
  const char *topic;
  for (size_t i = 0; (topic = sdk_assigned_topic_at(r, member, i)) != NULL; i++) {
    lua_pushboolean(L, 1);
    lua_setfield(L, ASSIGNED, topic);
  }
}

static int describe(lua_State *L, sdkl_store *s, const char *group, size_t *members, bool *dead) {
  sdkl_request *r = sdkl_new_request(L);
  int rc = sdkl_question(L, s, r, describe_group, group);
  if (rc < 0) return rc;
  *members = sdk_group_members(r->request);
  *dead = sdk_group_is_dead(r->request);
  for (size_t i = 0; i < *members; i++) collect_assigned(L, r->request, i);
  sdkl_drop_request(r, 0);
  return 0;
}

/* core.group(store, name) -> members, {{topic, partition, offset, metadata}, ...}, whether it is described as dead,
** {assigned topic = true} | nil, message, code */
int sdkl_group(lua_State *L) {
  size_t members = 0;
  bool dead = false;
  sdk_commit c;
  lua_settop(L, 2);
  sdkl_store *s = sdkl_store_check(L, 1);
  const char *group = sdml_text(L, 2, 2, "name");
  lua_newtable(L);
  int rc = describe(L, s, group, &members, &dead);
  sdkl_request *r = sdkl_new_request(L);
  if (rc == 0) rc = sdkl_question(L, s, r, list_commits, group);
  if (rc < 0) return sdml_fail(L, rc);
  sdml_pushint(L, members);
  lua_newtable(L);
  for (size_t i = 0; sdk_commit_at(r->request, i, &c); i++) {
    lua_createtable(L, 4, 0);
    lua_pushstring(L, c.topic);
    lua_rawseti(L, -2, 1);
    sdml_pushint(L, c.partition);
    lua_rawseti(L, -2, 2);
    sdml_pushint(L, c.offset);
    lua_rawseti(L, -2, 3);
    lua_pushlstring(L, c.metadata, c.metadata_size);
    lua_rawseti(L, -2, 4);
    lua_rawseti(L, -2, (int)i + 1);
  }
  lua_pushboolean(L, dead);
  lua_pushvalue(L, ASSIGNED);
  sdkl_drop_request(r, 0);
  return 4;
}

/* core.delete_group(store, name) -> true | nil, message, code */
int sdkl_delete_group(lua_State *L) {
  lua_settop(L, 2);
  sdkl_store *s = sdkl_store_check(L, 1);
  const char *group = sdml_text(L, 2, 2, "name");
  sdkl_request *r = sdkl_new_request(L);
  int rc = sdkl_writable(s);
  if (rc == 0) rc = sdkl_question(L, s, r, delete_group, group);
  if (rc == SDM_NOT_FOUND && r->is_repeated) rc = 0;
  return sdml_done(L, sdkl_drop_request(r, rc));
}
