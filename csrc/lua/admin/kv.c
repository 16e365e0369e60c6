/* What store:kv saves and asks about its topic. */
#include "store/table/kv.h"

#include "lua/local.h"
#include "store/topic.h"

sdm_topic_kind sdml_check_kind(lua_State *L, int index) {
  sdm_topic_kind kind;
  bool is_known = sdm_topic_kind_parse(luaL_checkstring(L, index), &kind) == 0;
  luaL_argcheck(L, is_known, index, "unknown kind");
  return kind;
}

/* core.topic_kind(topic) -> the config `kind` | nil, message, code */
static int topic_kind(lua_State *L) {
  sdm_topic *t = sdml_topic_check(L, 1)->topic;
  int rc = sdm_topic_check(t);
  if (rc < 0) return sdml_fail(L, rc);
  lua_pushstring(L, sdm_topic_kind_name(t->config.kind));
  return 1;
}

/* core.is_compacted(topic) -> boolean, as of the topic's last call */
static int is_compacted(lua_State *L) {
  const sdm_topic *t = sdml_topic_check(L, 1)->topic;
  lua_pushboolean(L, (t->config.cleanup_policy & SDM_POLICY_COMPACT) != 0);
  return 1;
}

/* core.declared_formats(topic) -> format, key format; nil for each that is not declared */
static int declared_formats(lua_State *L) {
  const sdm_config_set *config = &sdml_topic_check(L, 1)->topic->entry.config;
  lua_pushstring(L, sdm_config_format(config));
  lua_pushstring(L, sdm_config_key_format(config));
  return 2;
}

/* core.has_had_records(topic) -> boolean; false if that cannot be found out */
static int has_had_records(lua_State *L) {
  sdml_topic *t = sdml_topic_check(L, 1);
  int count = sdm_topic_partitions(t->topic);
  bool has_records = false;
  for (int p = 0; p < count && !has_records; p++) {
    sdm_log *log;
    int64_t latest = 0;
    int rc = sdm_topic_checked_log(t->topic, p, sdml_last_now(t->store), &log);
    has_records = rc >= 0 && sdm_log_latest(log, &latest) >= 0 && latest > 0;
  }
  lua_pushboolean(L, has_records);
  return 1;
}

/* core.claim_kind(topic, kind) -> true | nil, message, code */
static int claim_kind(lua_State *L) {
  sdm_topic_kind kind = sdml_check_kind(L, 2);
  return sdml_done(L, sdm_topic_claim_kind(sdml_topic_check(L, 1)->topic, kind));
}

/* core.script_removes_events(topic) -> boolean */
static int script_removes_events(lua_State *L) {
  sdml_topic *t = sdml_topic_check(L, 1);
  lua_pushboolean(L, sdm_topic_script_removes_events(t->topic, sdml_last_now(t->store)));
  return 1;
}

/* core.script_deletes_segments(topic) -> boolean */
static int script_deletes_segments(lua_State *L) {
  sdml_topic *t = sdml_topic_check(L, 1);
  lua_pushboolean(L, sdm_topic_script_deletes_segments(t->topic, sdml_last_now(t->store)));
  return 1;
}

const luaL_Reg sdml_kv_functions[] = {
    {"topic_kind", topic_kind},
    {"is_compacted", is_compacted},
    {"declared_formats", declared_formats},
    {"has_had_records", has_had_records},
    {"claim_kind", claim_kind},
    {"script_removes_events", script_removes_events},
    {"script_deletes_segments", script_deletes_segments},
    {NULL, NULL},
};
