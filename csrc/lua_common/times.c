#include "lua_common/times.h"

bool sdml_exact_ms(lua_State *L, int index, int64_t *ms) {
  if (!lua_istable(L, index)) return false;
  lua_pushliteral(L, "ms");
  lua_rawget(L, index > 0 ? index : index - 1);
  bool is_exact = sdml_whole(L, -1, ms);
  lua_pop(L, 1);
  return is_exact;
}

int64_t sdml_time(lua_State *L, int arg, int index, const char *name) {
  int64_t ms = 0;
  if (!sdml_whole(L, index, &ms)) {
    if (sdml_exact_ms(L, index, &ms)) return ms;
    ms = sdml_int(L, arg, index, name);
  }
  if (!sdml_is_in_seconds(ms)) return ms;
  return sdml_refuse(L, arg,
                     "%s: %lld is in seconds, but times are milliseconds; multiply it by 1000, or "
                     "use sediment.now()",
                     name, (long long)ms);
}
