/* Where failures of the library become Lua's: nil, message, code for facts about the data or the machine; a raised string for misuse.
**
** Inside iteration there is nobody to look at a nil, so there a failure is raised as an error object: a table with the fields `message`
** and `code` whose tostring is the message, and which `..` takes as that.
*/
#include <stdarg.h>
#include <stdio.h>

#include "lua_common/sdml.h"

const char SDML_ERROR[] = "sediment.error";

int sdml_use_after_close(lua_State *L, const char *what) {
  return luaL_error(L, "use after close: the %s is closed", what);
}

/* Passes the string on top of the stack to sediment/base/transient.lua or mistakes.lua, if that is loaded. */
static void note(lua_State *L, const char *hook) {
  int top = lua_gettop(L);
  if (!lua_checkstack(L, 3)) return;
  luaL_getmetatable(L, SDML_ERROR);
  lua_getfield(L, -1, hook);
  lua_pushvalue(L, top);
  if (lua_isfunction(L, -2)) (void)lua_pcall(L, 1, 0, 0);
  lua_settop(L, top);
}

void sdml_push_message(lua_State *L) {
  bool is_transient = sdm_failed_transiently();
  lua_pushstring(L, sdm_errmsg());
  if (is_transient) note(L, "on_transient");
}

const char *sdml_note_mistake(lua_State *L, const char *problem) {
  lua_pushstring(L, problem);
  note(L, "on_mistake");
  lua_pop(L, 1);
  return problem;
}

int sdml_no_memory(lua_State *L) {
  lua_pushliteral(L, "not enough memory");
  note(L, "on_transient");
  return luaL_error(L, "%s", lua_tostring(L, -1));
}

static void raise_misuse(lua_State *L, int code) {
  if (code == SDM_MISUSE) luaL_error(L, "%s", sdm_errmsg());
  if (code == SDM_CLOSED) luaL_error(L, "use after close: %s", sdm_errmsg());
  if (code == SDM_NO_MEMORY) sdml_no_memory(L);
}

int sdml_fail(lua_State *L, int code) {
  const char *outcome = sdm_failure_outcome();
  raise_misuse(L, code);
  lua_pushnil(L);
  sdml_push_message(L);
  lua_pushstring(L, sdm_code_name(code));
  if (outcome) lua_pushstring(L, outcome);
  return outcome ? 4 : 3;
}

int sdml_done(lua_State *L, int rc) {
  if (rc < 0) return sdml_fail(L, rc);
  lua_pushboolean(L, 1);
  return 1;
}

int sdml_false(lua_State *L) {
  lua_pushboolean(L, 0);
  return 1;
}

int sdml_done_with(lua_State *L, int rc, int64_t n) {
  if (rc < 0) return sdml_fail(L, rc);
  sdml_pushint(L, n);
  return 1;
}

int sdml_done_with_bool(lua_State *L, int rc) {
  if (rc < 0) return sdml_fail(L, rc);
  lua_pushboolean(L, rc);
  return 1;
}

int sdml_done_if_found(lua_State *L, int rc, int64_t n) {
  if (rc != 0) return sdml_done_with(L, rc, n);
  lua_pushnil(L);
  return 1;
}

/* Takes a message and a code's name, the upper one, for an error object. */
static void make_error(lua_State *L) {
  lua_createtable(L, 0, 2);
  lua_insert(L, -3);
  lua_setfield(L, -3, "code");
  lua_setfield(L, -2, "message");
  luaL_getmetatable(L, SDML_ERROR);
  lua_setmetatable(L, -2);
  if (!luaL_getmetafield(L, -1, "on_raise")) return;     /* Set by sediment/base/nginx_errors.lua. */
  lua_pushvalue(L, -2);
  if (lua_pcall(L, 1, 0, 0) != 0) lua_pop(L, 1);
}

int sdml_throw(lua_State *L, int code) {
  raise_misuse(L, code);
  sdml_push_message(L);                    /* at once: a finalizer that runs meanwhile may fail as well */
  lua_pushstring(L, sdm_code_name(code));
  make_error(L);
  return lua_error(L);
}

int sdml_error(lua_State *L) {
  luaL_checkstring(L, 1);
  luaL_checkstring(L, 2);
  lua_settop(L, 2);
  make_error(L);
  return 1;
}

int sdml_refuse(lua_State *L, int arg, const char *format, ...) {
  char text[300];
  va_list args;
  va_start(args, format);
  vsnprintf(text, sizeof text, format, args);
  va_end(args);
  lua_pushstring(L, text);
  return luaL_argerror(L, arg, lua_tostring(L, -1));
}

static int error_tostring(lua_State *L) {
  lua_getfield(L, 1, "message");
  return 1;
}

/* Either of the two may be the error object, or both. */
static int error_concat(lua_State *L) {
  luaL_getmetatable(L, SDML_ERROR);
  for (int i = 1; i <= 2; i++) {
    if (!lua_getmetatable(L, i)) continue;
    if (lua_rawequal(L, -1, 3)) {
      lua_getfield(L, i, "message");
      lua_replace(L, i);
    }
    lua_settop(L, 3);
  }
  lua_settop(L, 2);
  lua_concat(L, 2);
  return 1;
}

void sdml_open_error(lua_State *L) {
  static const luaL_Reg meta[] = { { "__tostring", error_tostring }, { "__concat", error_concat }, { NULL, NULL } };
  luaL_newmetatable(L, SDML_ERROR);
  sdml_functions(L, meta);
  lua_pushstring(L, SDML_ERROR);
  lua_setfield(L, -2, "__name");
  lua_pop(L, 1);
}

void sdml_functions(lua_State *L, const luaL_Reg *functions) {
  for (; functions->name; functions++) {
    lua_pushcfunction(L, functions->func);
    lua_setfield(L, -2, functions->name);
  }
}
