/* What both libraries for Lua, sediment.core and sediment.kafka.core, are the same in as libraries: they tell the time. */
#include "base/clock.h"
#include "lua_common/sdml.h"

int sdml_monotonic_ms(lua_State *L) {
  sdml_pushint(L, sdm_monotonic_ms());
  return 1;
}
