/* Size limits: the plan for store.max.bytes, and retention for a writer without background work. */
#include "base/mem.h"
#include "lua/local.h"
#include "store/catch_up.h"
#include "store/limit/plan.h"

/* Reads the table on top into `out`, which may be NULL, and returns the number of its partitions.
** The names live as long as that table. */
static size_t read_starts(lua_State *L, sdm_limit_start *out) {
  size_t count = 0;
  for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
    luaL_argcheck(L, lua_type(L, -2) == LUA_TSTRING && lua_istable(L, -1), 2, "bad starts");
    const char *topic = lua_tostring(L, -2);
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1), count++) {
      int32_t partition = (int32_t)sdml_int(L, 2, -2, "partition");
      if (out) out[count] = (sdm_limit_start){topic, partition, sdml_int(L, 2, -1, "start")};
    }
  }
  return count;
}

/* Leaves what the request points to on the stack. */
static void read_request(lua_State *L, sdm_limit_request *r) {
  lua_getfield(L, 2, "at");
  if (!lua_isnil(L, -1)) r->now = sdml_int(L, 2, -1, "at");
  lua_getfield(L, 2, "freed");
  if (!lua_isnil(L, -1)) r->freed = sdml_int(L, 2, -1, "freed");
  lua_getfield(L, 2, "skips_records");
  r->counts_records = !lua_toboolean(L, -1);
  lua_getfield(L, 2, "starts");
  if (!lua_istable(L, -1)) return;
  r->start_count = read_starts(L, NULL);
  sdm_limit_start *starts = lua_newuserdata(L, (r->start_count + 1) * sizeof *starts);
  lua_insert(L, -2);
  read_starts(L, starts);
  r->starts = starts;
}

static void push_cut(lua_State *L, const sdm_limit_cut *cut) {
  lua_createtable(L, 0, 7);
  sdml_set_text(L, "topic", cut->log->topic);
  sdml_set_int(L, "partition", cut->log->partition);
  sdml_set_int(L, "from", cut->from);
  sdml_set_int(L, "before", cut->before);
  sdml_set_int(L, "segments", cut->segments);
  sdml_set_int(L, "bytes", cut->bytes);
  sdml_set_int(L, "records", cut->records);
}

/* Runs protected, so that the plan is freed if Lua has no memory. */
static int push_plan(lua_State *L) {
  const sdm_limit_plan *plan = lua_touserdata(L, 1);
  lua_createtable(L, 0, 7);
  sdml_set_int(L, "limit", plan->limit);
  sdml_set_int(L, "used", plan->used);
  sdml_set_int(L, "remaining", plan->remaining);
  sdml_set_bool(L, "is_reachable", sdm_limit_is_reachable(plan));
  if (*plan->message) sdml_set_text(L, "message", plan->message);
  lua_newtable(L);
  for (size_t i = 0; i < plan->count; i++) {
    push_cut(L, &plan->cuts[i]);
    lua_rawseti(L, -2, (int)i + 1);
  }
  lua_setfield(L, -2, "cuts");
  lua_newtable(L);
  for (size_t i = 0; i < plan->unenrolled.count; i++) {
    lua_pushstring(L, plan->unenrolled.items[i]);
    lua_rawseti(L, -2, (int)i + 1);
  }
  lua_setfield(L, -2, "unenrolled");
  return 1;
}

/* core.limit_plan(store [, { at =, starts = { [topic] = { [partition] = offset } }, freed =,
** skips_records = }]) -> the fields of sdm_limit_plan and is_reachable | false without a limit */
static int limit_plan(lua_State *L) {
  sdml_store *s = sdml_store_check(L, 1);
  sdm_limit_request request = {.now = sdml_last_now(s), .counts_records = true};
  sdm_limit_plan plan;
  if (lua_istable(L, 2)) read_request(L, &request);
  lua_pushcfunction(L, push_plan);
  lua_pushlightuserdata(L, &plan);
  int rc = sdm_limit_plan_make(s->store, &request, &plan);
  bool has_plan = rc == 0 && plan.limit >= 0;
  bool has_raised = has_plan && lua_pcall(L, 1, 1, 0) != 0;
  sdm_limit_plan_free(&plan);
  if (has_raised) return lua_error(L);
  if (rc < 0) return sdml_fail(L, rc);
  return has_plan ? 1 : sdml_false(L);
}

/* core.retain_if_overdue(topic) */
static int retain_if_overdue(lua_State *L) {
  sdml_topic *t = sdml_topic_check(L, 1);
  sdm_catch_up_topic(t->topic, sdm_store_now(t->store->store));
  return 0;
}

/* core.retain_if_rolled(topic) */
static int retain_if_rolled(lua_State *L) {
  sdml_topic *t = sdml_topic_check(L, 1);
  sdm_catch_up_rolls(t->topic, sdm_store_now(t->store->store));
  return 0;
}

/* core.enrolled_limit(topic) -> store.max.bytes | false if that cannot delete from the topic */
static int enrolled_limit(lua_State *L) {
  sdml_topic *t = sdml_topic_check(L, 1);
  int64_t limit = sdm_topic_enrolled_limit(t->topic);
  if (limit < 0) return sdml_false(L);
  sdml_pushint(L, limit);
  return 1;
}

/* core.segment_bytes({configs}) -> the segment.bytes of a topic with only these configs */
static int segment_bytes(lua_State *L) {
  sdm_settings given;
  sdm_config_set set = {0};
  sdm_log_config cfg = {0};
  lua_settop(L, 1);
  sdml_settings(L, 1, 1, "config", &given);
  int rc = sdm_config_apply(&set, &given, &(int32_t){0});
  if (rc == 0) rc = sdm_config_effective(&set, NULL, &cfg);
  if (rc < 0) return sdml_fail(L, rc);
  sdml_pushint(L, cfg.segment_bytes);
  return 1;
}

const luaL_Reg sdml_limit_functions[] = {{"limit_plan", limit_plan},
                                         {"retain_if_rolled", retain_if_rolled},
                                         {"enrolled_limit", enrolled_limit},
                                         {"segment_bytes", segment_bytes},
                                         {"retain_if_overdue", retain_if_overdue},
                                         {NULL, NULL}};
