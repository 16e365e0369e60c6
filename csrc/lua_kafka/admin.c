/* What makes, changes and deletes topics and their records. */
#include <string.h>

#include "base/clock.h"
#include "kafka/topic/id.h"
#include "lua_kafka/partition_count.h"

/* The strings are kept by the table: nothing may change it while the array is in use. */
sdk_setting *sdkl_settings(lua_State *L, int index, size_t *count) {
  luaL_checktype(L, index, LUA_TTABLE);
  size_t n = sdml_count_fields(L, index);
  sdk_setting *list = lua_newuserdata(L, (n + 1) * sizeof *list);
  lua_pushnil(L);
  for (*count = 0; *count < n && lua_next(L, index); (*count)++) {
    if (lua_type(L, -2) != LUA_TSTRING || lua_type(L, -1) != LUA_TSTRING) luaL_error(L, "settings: names and values must be strings");
    list[*count] = (sdk_setting){ lua_tostring(L, -2), lua_tostring(L, -1) };
    if (strlen(list[*count].name) != lua_rawlen(L, -2)) luaL_error(L, "'%s': the name has a NUL", list[*count].name);
    if (strlen(list[*count].value) != lua_rawlen(L, -1)) luaL_error(L, "'%s': a value without NUL expected", list[*count].name);
    lua_pop(L, 1);
  }
  if (*count == n) return list;
  luaL_error(L, "settings: the table changed");
  return NULL;
}

/* ---- requests, which may be sent several times ---- */

typedef struct change {
  const char *topic;
  int32_t partitions, replication, partition;
  const sdk_setting *configs;
  size_t count;
  int64_t before;
  bool dry;                               /* the cluster only checks whether it would do it */
} change;

static int create_topic(sdk_client *c, const void *of, sdk_request **out) {
  const change *x = of;
  return sdk_create_topic(c, x->topic, x->partitions, x->replication, x->configs, x->count, x->dry, out);
}

static int grow_topic(sdk_client *c, const void *of, sdk_request **out) {
  const change *x = of;
  return sdk_grow_topic(c, x->topic, x->partitions, x->dry, out);
}

static int set_configs(sdk_client *c, const void *of, sdk_request **out) {
  const change *x = of;
  return sdk_set_configs(c, x->topic, x->configs, x->count, x->dry, out);
}

static int delete_records(sdk_client *c, const void *of, sdk_request **out) {
  const change *x = of;
  return sdk_delete_records(c, x->topic, x->partition, x->before, out);
}

static int describe_topic(sdk_client *c, const void *topic, sdk_request **out) { return sdk_describe_topic(c, topic, out); }
static int delete_topic(sdk_client *c, const void *topic, sdk_request **out) { return sdk_delete_topic(c, topic, out); }

/* The topic may be closed during a wait. */
static const char *push_name(lua_State *L, const sdkl_topic *t) {
  lua_pushstring(L, t->name);
  return lua_tostring(L, -1);
}

/* Pushes true, or the failure. */
static int apply(lua_State *L, sdkl_store *s, sdkl_send *send, const change *x) {
  sdkl_request *r = sdkl_new_request(L);
  int rc = x->dry ? 0 : sdkl_writable(s);
  if (rc == 0) rc = sdkl_question(L, s, r, send, x);
  return sdml_done(L, sdkl_drop_request(r, rc));
}

/* core.create_topic(store, name, partitions or -1, replication or -1, {config = text} [, dry]) -> true | nil, message, code */
int sdkl_create_topic(lua_State *L) {
  sdkl_store *s = sdkl_store_check(L, 1);
  change x = { .topic = sdml_text(L, 2, 2, "name"), .dry = lua_toboolean(L, 6) };
  x.partitions = (int32_t)sdml_int(L, 3, 3, "partitions");
  x.replication = (int32_t)sdml_int(L, 4, 4, "replication");
  x.configs = sdkl_settings(L, 5, &x.count);
  return apply(L, s, create_topic, &x);
}

/* core.grow_topic(topic, partitions [, dry]) -> true | nil, message, code */
int sdkl_grow_topic(lua_State *L) {
  sdkl_topic *t = sdkl_topic_check(L, 1);
  change x = { .partitions = (int32_t)sdml_int(L, 2, 2, "partitions"), .dry = lua_toboolean(L, 3) };
  x.topic = push_name(L, t);
  return apply(L, t->store, grow_topic, &x);
}

/* core.set_configs(topic, {config = text} [, dry]) -> true | nil, message, code: these are its own then, and no others */
int sdkl_set_configs(lua_State *L) {
  sdkl_topic *t = sdkl_topic_check(L, 1);
  change x = { .dry = lua_toboolean(L, 3) };
  x.topic = push_name(L, t);
  x.configs = sdkl_settings(L, 2, &x.count);
  return apply(L, t->store, set_configs, &x);
}

/* core.describe(topic) -> {name = {value = text, source = "topic"/"store"/"default"}} | nil, message, code */
int sdkl_describe(lua_State *L) {
  static const char *const sources[] = { "default", "store", "topic" };
  sdk_config config;
  lua_settop(L, 1);
  sdkl_topic *t = sdkl_topic_check(L, 1);
  const char *name = push_name(L, t);
  sdkl_request *r = sdkl_new_request(L);
  int rc = sdkl_question(L, t->store, r, describe_topic, name);
  if (rc < 0) return sdml_fail(L, rc);
  lua_newtable(L);
  for (size_t i = 0; sdk_config_at(r->request, i, &config); i++) {
    lua_createtable(L, 0, 2);
    sdml_set_text(L, "value", config.value ? config.value : "");
    sdml_set_text(L, "source", sources[config.source]);
    lua_setfield(L, -2, config.name);
  }
  sdkl_drop_request(r, 0);
  return 1;
}

static int ask_for_id(sdk_client *c, const void *topic, sdk_request **out) {
  return sdk_request_topic_id(c, topic, out);
}

/* core.topic_id(topic) -> 16 bytes | false if it is not reported | nil, message, code */
int sdkl_topic_id(lua_State *L) {
  uint8_t id[SDK_TOPIC_ID_SIZE];
  lua_settop(L, 1);
  sdkl_topic *t = sdkl_topic_check(L, 1);
  if (!sdk_has_topic_ids()) return sdml_false(L);
  const char *name = push_name(L, t);
  sdkl_request *r = sdkl_new_request(L);
  int rc = sdkl_question(L, t->store, r, ask_for_id, name);
  if (rc < 0) return sdml_fail(L, rc);
  bool has_id = sdk_topic_id_of(r->request, id);
  sdkl_drop_request(r, 0);
  if (has_id) lua_pushlstring(L, (const char *)id, sizeof id);
  else lua_pushboolean(L, 0);
  return 1;
}

/* ---- deletion ---- */

/* Deletion is done when no broker knows the topic any more. Whom we ask is chosen at random. */
static int try_gone(sdkl_store *s, void *of, int timeout_ms) {
  enum { TURNS = 4 };
  int32_t count;
  int rc = SDM_UNKNOWN_TOPIC, turns = sdk_client_brokers(s->client) > 1 ? TURNS * sdk_client_brokers(s->client) : 1;
  for (int i = 0; i < turns && rc == SDM_UNKNOWN_TOPIC; i++) rc = sdk_partitions(s->client, of, false, timeout_ms, &count);
  if (rc == SDM_UNKNOWN_TOPIC) return 0;
  return rc == 0 ? sdm_fail(SDM_TIMEOUT, "delete topic '%s': the cluster still lists it", (const char *)of) : rc;
}

int sdkl_store_delete_topic(lua_State *L) {
  lua_settop(L, 3);
  sdkl_store *s = sdkl_store_self(L);
  const char *name = sdml_text(L, 2, 2, "name");
  bool if_exists = sdml_flag_option(L, 3, "if_exists");
  sdkl_request *r = sdkl_new_request(L);
  int rc = sdkl_writable(s);
  if (rc == 0) rc = sdkl_question(L, s, r, delete_topic, name);
  if (rc == SDM_UNKNOWN_TOPIC && r->is_repeated) rc = 0;
  if (rc == 0) rc = sdkl_try_for(L, s, try_gone, (void *)(uintptr_t)name);
  if (rc == 0) sdk_refresh_topic(s->client, name);
  if (rc < 0 && !(rc == SDM_UNKNOWN_TOPIC && if_exists)) return sdml_fail(L, rc);
  sdkl_drop_request(r, 0);
  lua_pushboolean(L, 1);
  return 1;
}

/* At or below the log start there is nothing to do. Offsets below 0 have another meaning to Kafka. */
int sdkl_topic_delete_records(lua_State *L) {
  int32_t partition;
  int64_t start = 0, end = 0, before = sdml_int(L, 2, 2, "offset");
  lua_settop(L, 3);
  sdkl_topic *t = sdkl_topic_self(L);
  sdkl_request *r = sdkl_new_request(L);
  int rc = sdkl_partition_at(L, 3, sdkl_patience(t->store), &partition);
  if (rc == 0) rc = sdkl_writable(t->store);
  if (rc == 0) rc = sdkl_try_bounds(L, t, partition, sdkl_patience(t->store), &start, &end);
  if (rc == 0 && (before < 0 || before > end)) {
    rc = sdkl_out_of_range(t, partition, before, start, end);
  }
  sdkl_topic_self(L);                     /* still open, behind the wait */
  if (rc == 0) rc = sdkl_question(L, t->store, r, delete_records, &(change){ push_name(L, t), .partition = partition, .before = before });
  if (rc < 0) return sdml_fail(L, rc);
  start = sdk_deleted_up_to(r->request);
  sdkl_drop_request(r, 0);
  sdml_pushint(L, start);
  return 1;
}
