/* What Lua code needs to explain a usage error, so that it does not have to read messages. */
#include <string.h>

#include "base/amount.h"
#include "base/remedy.h"
#include "config/config.h"
#include "config/config_names.h"
#include "lua/local.h"

/* core.config_kind(dotted name) -> "topic" | "store" | "cluster" | "broker", advice | nil */
static int config_kind(lua_State *L) {
  char buffer[SDM_CONFIG_ADVICE_MAX];
  const char *name = luaL_checkstring(L, 1), *advice = sdm_config_advice(name, buffer);
  bool of_topic = sdm_config_has(name) || strcmp(name, "partitions") == 0;
  lua_pushstring(L, sdm_config_is_cluster_only(name) ? "cluster"
                    : advice                         ? "broker"
                    : sdm_options_has(name)          ? "store"
                    : of_topic                       ? "topic"
                                                     : NULL);
  lua_pushstring(L, advice);
  return 2;
}

/* core.parse_config({[name] = value}, "boolean" | "duration") -> value; raises a usage error */
static int parse_config(lua_State *L) {
  static const char *const types[] = {"boolean", "duration", NULL};
  bool is_duration = luaL_checkoption(L, 2, NULL, types) == 1;
  sdm_settings given;
  sdm_setting_value parsed;
  sdml_settings(L, 1, 1, "config", &given);
  luaL_argcheck(L, given.count == 1, 1, "one config expected");
  sdm_rule rule = {.name = given.items[0].name,
                   .kind = is_duration ? SDM_RULE_INT : SDM_RULE_BOOL,
                   .unit = is_duration ? SDM_UNIT_MS : SDM_UNIT_NONE,
                   .min = -1,
                   .max = INT64_MAX};
  int rc = sdm_rule_parse(&rule, "config", &given.items[0].value, &parsed);
  if (rc < 0) return sdml_fail(L, rc);
  if (is_duration)
    sdml_pushint(L, parsed.integer);
  else
    lua_pushboolean(L, parsed.integer != 0);
  return 1;
}

/* core.duration(text) -> milliseconds | nil [, why its unit is ambiguous] */
static int duration(lua_State *L) {
  sdm_amount amount = {0, NULL};
  if (sdm_amount_parse(luaL_checkstring(L, 1), SDM_UNIT_MS, 1, &amount)) {
    sdml_pushint(L, amount.value);
    return 1;
  }
  lua_pushnil(L);
  lua_pushstring(L, amount.ambiguity);
  return 2;
}

/* core.size(text) -> bytes | nil */
static int size(lua_State *L) {
  sdm_amount amount = {0, NULL};
  if (!sdm_amount_parse(luaL_checkstring(L, 1), SDM_UNIT_BYTES, 1, &amount)) return 0;
  sdml_pushint(L, amount.value);
  return 1;
}

/* core.remedy(name [, replacement]) -> text */
static int remedy(lua_State *L) {
  static const char *const names[] = {"no_store", "no_topic", "no_policy", "resync", NULL};
  sdm_remedy_id id = (sdm_remedy_id)luaL_checkoption(L, 1, NULL, names);
  if (!lua_isnoneornil(L, 2)) sdm_remedy_replace(id, luaL_checkstring(L, 2));
  lua_pushstring(L, sdm_remedy(id));
  return 1;
}

const luaL_Reg sdml_settings_functions[] = {
    {"config_kind", config_kind}, {"parse_config", parse_config},
    {"duration", duration},       {"size", size},
    {"remedy", remedy},           {NULL, NULL},
};
