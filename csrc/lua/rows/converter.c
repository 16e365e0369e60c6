/* Converts text to UTF-8 with iconv, for --encoding and byte order marks. */
#include <errno.h>
#include <iconv.h>

#include "lua/rows/field.h"
#include "lua/rows/rows.h"

static const char CONVERTER[] = "sediment.converter";

typedef struct converter {
  sdml_object object;
  iconv_t state;
  bool is_open;
} converter;

/* core.converter(encoding) -> converter | nil if iconv does not know the encoding */
static int converter_new(lua_State *L) {
  const char *encoding = luaL_checkstring(L, 1);
  converter *c = sdml_new(L, sizeof *c, CONVERTER, 0);
  c->state = iconv_open("UTF-8", encoding);
  c->is_open = (intptr_t)c->state != -1;
  return c->is_open;
}

static int converter_close(lua_State *L) {
  converter *c = luaL_checkudata(L, 1, CONVERTER);
  if (c->is_open) iconv_close(c->state);
  c->is_open = false;
  return 0;
}

/* converter:convert(bytes) -> text, the bytes that it could not use, whether those are invalid
** rather than incomplete, the line feeds in the text. Without bytes, it returns the text that it
** has held back. */
static int converter_convert(lua_State *L) {
  converter *c = luaL_checkudata(L, 1, CONVERTER);
  luaL_argcheck(L, c->is_open, 1, "the converter is closed");
  size_t left = 0;
  char *in = (char *)luaL_optlstring(L, 2, NULL, &left); /* iconv only reads it. */
  int failure;
  lua_Integer line_feeds = 0;
  luaL_Buffer text;
  luaL_buffinit(L, &text);
  do {
    char part[4096], *out = part;
    size_t room = sizeof part;
    failure = iconv(c->state, in ? &in : NULL, &left, &out, &room) == (size_t)-1 ? errno : 0;
    line_feeds += sdml_count_line_feeds(part, out);
    luaL_addlstring(&text, part, (size_t)(out - part));
  } while (failure == E2BIG);
  luaL_pushresult(&text);
  lua_pushlstring(L, in ? in : "", left);
  lua_pushboolean(L, failure != 0 && failure != EINVAL);
  lua_pushinteger(L, line_feeds);
  return 4;
}

void sdml_add_converter(lua_State *L) {
  static const luaL_Reg methods[] = {{"convert", converter_convert}, {NULL, NULL}};
  static const luaL_Reg meta[] = {{"__gc", converter_close}, {NULL, NULL}};
  sdml_class(L, CONVERTER, methods, meta);
  lua_pop(L, 1);
  lua_pushcfunction(L, converter_new);
  lua_setfield(L, -2, "converter");
}
