/* Input and progress of the command. */
#include "lua/local.h"
#include "lua/stream.h"
#include "os/activity.h"
#include "os/stream.h"

/* core.read_available(file, timeout_ms) -> bytes, "" on timeout | nil at the end | failure */
static int read_available(lua_State *L) {
  char bytes[65536];
  size_t got;
  int rc = sdm_stream_read(sdml_stream_check(L, 1), bytes, sizeof bytes,
                           (int)luaL_checkinteger(L, 2), &got);
  if (rc < 0) return sdml_fail(L, rc);
  lua_pushlstring(L, bytes, got);
  return rc;
}

/* core.is_terminal(file) */
static int is_terminal(lua_State *L) {
  lua_pushboolean(L, sdm_stream_is_terminal(sdml_stream_check(L, 1)));
  return 1;
}

/* core.show_activity(text | nil) */
static int show_activity(lua_State *L) {
  sdm_show_activity(luaL_optstring(L, 1, NULL));
  return 0;
}

const luaL_Reg sdml_ingest_functions[] = {
    {"read_available", read_available},
    {"is_terminal", is_terminal},
    {"show_activity", show_activity},
    {NULL, NULL},
};
