/* The userdata of core.events, which both bindings accept. */
#ifndef SDM_LUA_COMMON_EVENTS_H
#define SDM_LUA_COMMON_EVENTS_H

#include "lua_common/sdml.h"

#define SDML_EVENTS_NAME "sediment.events"

typedef struct sdml_events {
  sdml_object object;
  struct sdm_event *event; /* NULL once it is closed */
} sdml_events;

static inline struct sdm_event *sdml_events_check(lua_State *L, int arg) {
  const sdml_events *e = luaL_checkudata(L, arg, SDML_EVENTS_NAME);
  if (!e->event) sdml_use_after_close(L, "event descriptor");
  return e->event;
}

#endif
