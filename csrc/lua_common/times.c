#include "lua_common/times.h"

#include <stdio.h>

bool sdml_exact_ms(lua_State *L, int index, int64_t *ms) {
  if (!lua_istable(L, index)) return false;
  lua_pushliteral(L, "ms");
  lua_rawget(L, index > 0 ? index : index - 1);
  bool is_exact = sdml_whole(L, -1, ms);
  lua_pop(L, 1);
  return is_exact;
}

int sdml_refuse_seconds(lua_State *L, int arg, const char *name, int64_t time) {
  char problem[120];
  snprintf(problem, sizeof problem,
           "%lld is in seconds, but times are milliseconds; multiply it by 1000, or use "
           "sediment.now()",
           (long long)time);
  return sdml_refuse(L, arg, "%s: %s", name, sdml_note_mistake(L, problem));
}

int64_t sdml_time(lua_State *L, int arg, int index, const char *name) {
  int64_t ms = 0;
  if (!sdml_whole(L, index, &ms)) {
    if (sdml_exact_ms(L, index, &ms)) return ms;
    ms = sdml_int(L, arg, index, name);
  }
  return sdml_is_in_seconds(ms) ? sdml_refuse_seconds(L, arg, name, ms) : ms;
}
