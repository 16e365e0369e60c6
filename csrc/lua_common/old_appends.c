#include "lua_common/old_appends.h"

int64_t sdml_report_old_append(lua_State *L, int64_t timestamp, int64_t now) {
  int64_t age_ms = INT64_MAX;
  int top = lua_gettop(L);
  if (!lua_checkstack(L, 6) || !luaL_getmetafield(L, 1, "on_old_append")) return 0;
  lua_pushvalue(L, 1);
  sdml_pushint(L, timestamp);
  sdml_pushint(L, now);
  if (lua_pcall(L, 3, 1, 0) != 0 || !sdml_whole(L, -1, &age_ms)) age_ms = INT64_MAX;
  lua_settop(L, top);
  return age_ms;
}
