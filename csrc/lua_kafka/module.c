/* require "sediment.kafka.core": the C half of sediment.kafka. lua/sediment/kafka/init.lua is the half that sediment.open calls. */
#include "base/library.h"
#include "kafka/time_limits.h"
#include "kafka/writes.h"
#include "lua_kafka/sheet.h"

/* core.idle(store, ms): waits so long at most */
static int core_idle(lua_State *L) {
  sdkl_store *s = sdkl_store_check(L, 1);
  int64_t ms = sdml_int(L, 2, 2, "ms");
  if (sdkl_is_here(s) && ms > 0) sdk_client_idle(s->client, ms < 200 ? (int)ms : 200);
  return 0;
}

/* core.quiet(store, partitions): see sdk_quiet_readers */
static int core_quiet(lua_State *L) {
  sdkl_store *s = sdkl_store_check(L, 1);
  size_t partitions = (size_t)sdml_int(L, 2, 2, "partitions");
  if (sdkl_is_here(s)) sdk_quiet_readers(s->client, partitions);
  return 0;
}

/* core.check_setting(name, text) -> true | nil, reason, kind */
static int core_check_setting(lua_State *L) {
  sdk_rejection why;
  int rc = sdk_check_setting(luaL_checkstring(L, 1), luaL_checkstring(L, 2), &why);
  if (rc != SDM_MISUSE) return sdml_done(L, rc);
  lua_pushnil(L);
  lua_pushstring(L, why.reason);
  lua_pushstring(L, why.kind);
  return 3;
}

/* core.check_settings({setting = text}, timeout_ms, readonly): raises what core.open would raise about them */
static int core_check_settings(lua_State *L) {
  size_t count;
  lua_settop(L, 3);
  sdk_setting *settings = sdkl_settings(L, 1, &count);
  int rc = sdk_check_settings(settings, count, sdml_int(L, 2, 2, "timeout_ms"), lua_toboolean(L, 3) != 0);
  return rc < 0 ? sdml_fail(L, rc) : 0;
}

/* core.size_limit(topic) -> as sdk_record_size_limit */
static int core_size_limit(lua_State *L) {
  lua_pushnumber(L, (lua_Number)sdkl_size_limit(luaL_checkudata(L, 1, SDKL_TOPIC), SDM_CODEC_NONE));
  return 1;
}

/* core.timeout_ms(store [, whole]) -> how long it waits for the cluster, as things are; whole: by its options */
static int core_timeout_ms(lua_State *L) {
  const sdkl_store *s = sdkl_store_check(L, 1);
  sdml_pushint(L, lua_toboolean(L, 2) ? sdk_client_timeout_ms(s->client) : sdkl_timeout_ms(s));
  return 1;
}

/* core.allow_transfers(store): as sdk_transfer_allow */
static int core_allow_transfers(lua_State *L) {
  sdk_transfer_allow(sdkl_store_check(L, 1)->client);
  return 0;
}

/* core.own_writes(topic name) -> as sdk_writes_count */
static int core_own_writes(lua_State *L) {
  sdml_pushint(L, sdk_writes_count(luaL_checkstring(L, 1)));
  return 1;
}

static void add_functions(lua_State *L) {
  static const luaL_Reg functions[] = {
    { "open", sdkl_store_open }, { "life", sdkl_store_life }, { "topic_of", sdkl_topic_open }, { "name", sdkl_topic_name },
    { "partitioner", sdkl_partitioner }, { "ends", sdkl_ends }, { "offsets_at", sdkl_offsets_at }, { "allow_transfers", core_allow_transfers },
    { "quiet", core_quiet }, { "own_writes", core_own_writes }, { "topic_id", sdkl_topic_id },
    { "recent_partitions", sdkl_recent_partitions },
    { "store_of", sdkl_store_of }, { "check_setting", core_check_setting }, { "cluster_id", sdkl_cluster_id }, { "never_resend", sdkl_never_resend },
    { "replicas", sdkl_replicas }, { "bounds", sdkl_bounds }, { "create_topic", sdkl_create_topic }, { "grow_topic", sdkl_grow_topic }, { "set_configs", sdkl_set_configs },
    { "describe", sdkl_describe }, { "groups", sdkl_groups }, { "group", sdkl_group }, { "delete_group", sdkl_delete_group },
    { "check_settings", core_check_settings }, { "group_is_active", sdkl_group_is_active }, { "size_limit", core_size_limit },
    { "begin", sdkl_begin }, { "reports", sdkl_reports }, { "give_up", sdkl_give_up }, { "pack_record", sdkl_pack_record }, { "transact", sdkl_transact },
    { "transact_spans", sdkl_transact_spans },
    { "agent", sdkl_agent_start }, { "ask", sdkl_ask }, { "answered", sdkl_answered }, { "answer", sdkl_answer }, { "load", sdkl_agent_load }, { "stop", sdkl_agent_stop },
    { "source", sdkl_source_open }, { "reader", sdkl_reader_open }, { "idle", core_idle }, { "limit", sdkl_limit }, { "patience", sdkl_store_patience }, { "timeout_ms", core_timeout_ms }, { "monotonic_ms", sdml_monotonic_ms }, { NULL, NULL },
  };
  sdml_functions(L, functions);
}

__attribute__((visibility("default"))) int luaopen_sediment_kafka_core(lua_State *L);

/* librdkafka's threads may run in its library while the Lua state that opened it closes: both stay loaded for good. */
int luaopen_sediment_kafka_core(lua_State *L) {
  luaL_checkversion(L);
  sdm_library_pin((const void *)(uintptr_t)&luaopen_sediment_kafka_core);
  sdml_open_error(L);
  lua_newtable(L);
  sdkl_open_store(L);
  lua_setfield(L, -2, "store");           /* the methods of stores that are written in C */
  sdkl_open_topic(L);
  lua_setfield(L, -2, "topic");
  sdkl_open_append(L);
  sdkl_open_reader(L);
  sdkl_open_request(L);
  sdml_open_held(L);
  sdkl_open_source(L);
  sdkl_open_agent(L);
  lua_pop(L, 6);
  add_functions(L);
  sdkl_open_sheet(L);
  sdkl_open_pipeline(L);
  sdml_set_text(L, "_VERSION", SDM_VERSION);
  return 1;
}
