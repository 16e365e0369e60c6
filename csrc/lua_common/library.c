/* What both libraries for Lua, sediment.core and sediment.kafka.core, are the same in as libraries: they stay loaded, and tell the time. */
#include "base/clock.h"
#include "base/library.h"
#include "lua_common/sdml.h"

void sdml_stay_loaded(const void *inside) { sdm_library_pin(inside); }

int sdml_monotonic_ms(lua_State *L) {
  sdml_pushint(L, sdm_monotonic_ms());
  return 1;
}
