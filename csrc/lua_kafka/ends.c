/* Asks a cluster for an offset of all partitions of a topic at once. */
#include "lua_kafka/sdkl.h"

typedef struct request {
  sdkl_topic *topic;
  sdk_place *places;
  int32_t count;
  bool is_uncommitted, is_by_time;
  int64_t ms;
} request;

static int try_ends(sdkl_store *s, void *of, int timeout_ms) {
  request *r = of;
  if (!r->topic->name) return sdm_fail(SDM_CLOSED, "the topic is closed");
  for (int32_t p = 0; p < r->count; p++)
    r->places[p] = (sdk_place){.topic = r->topic->name, .partition = p};
  if (r->is_by_time)
    return sdk_offsets_at(s->client, r->ms, r->places, (size_t)r->count, timeout_ms);
  return sdk_ends(s->client, r->is_uncommitted, r->places, (size_t)r->count, timeout_ms);
}

static int push_offsets(lua_State *L, request r) {
  int64_t count = sdml_int(L, 2, 2, "count");
  luaL_argcheck(L, count > 0 && count <= INT32_MAX, 2, "count out of range");
  r.count = (int32_t)count;
  r.places = lua_newuserdata(L, (size_t)count * sizeof *r.places);
  r.topic = sdkl_topic_check(L, 1);
  int rc = sdkl_query(L, r.topic->store, try_ends, &r);
  if (rc < 0) return sdml_fail(L, rc);
  lua_createtable(L, r.count, 0);
  for (int32_t p = 0; p < r.count; p++) {
    sdml_pushint(L, r.places[p].offset);
    lua_rawseti(L, -2, p + 1);
  }
  return 1;
}

/* core.ends(topic, count, uncommitted) -> the high watermarks, or else the last stable offsets
** | nil, message, code */
int sdkl_ends(lua_State *L) {
  return push_offsets(L, (request){.is_uncommitted = lua_toboolean(L, 3) != 0});
}

/* core.offsets_at(topic, count, ms) -> as sdk_offsets_at | nil, message, code */
int sdkl_offsets_at(lua_State *L) {
  return push_offsets(L, (request){.is_by_time = true, .ms = sdml_int(L, 3, 3, "time")});
}
