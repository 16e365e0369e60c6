/* Prepares JSON text for lua-cjson, which rounds integers, may not tell [] from {}, and reads
** fractions by the locale that it was loaded in. See lua/sediment/table/values/json.lua. */
#include <stdio.h>
#include <string.h>

#include "lua/local.h"

enum { DIGITS_MAX = 14 }; /* Such a number survives a double, and is below every placeholder. */
enum { TOKENS = 2 };      /* stack index */
#define PLACEHOLDER 100000000000000LL

static const char DIGITS[] = "0123456789";

/* The text ends with a NUL, like every Lua string. */
static const char *skip_string(const char *p) {
  for (p++; *(p += strcspn(p, "\\\"")) == '\\';) p += p[1] ? 2 : 1;
  return *p ? p + 1 : p;
}

/* Returns the end of the number or empty array at `p`, or `p` if there is neither. */
static const char *token_end(const char *p) {
  if (*p != '[') return p + strspn(p, "0123456789+-.abcdefABCDEFxXpPinItyNTY");
  const char *close = p + 1 + strspn(p + 1, " \t\r\n");
  return *close == ']' ? close + 1 : p;
}

/* The number of decimals, or -1 unless the token is how its value would be encoded again. */
static int decimals_of(const char *p, const char *end) {
  const char *digits = p + (*p == '-'), *point = digits + strspn(digits, DIGITS);
  if (point == digits || point - digits > DIGITS_MAX) return -1;
  if (*digits == '0' && point - digits > 1) return -1;
  if (point == end) return *digits == '0' && *p == '-' ? -1 : 0;
  if (*point != '.' || end - digits > DIGITS_MAX + 1) return -1;
  int decimals = (int)strspn(point + 1, DIGITS);
  bool is_tiny = strncmp(digits, "0.0000", 6) == 0;
  return decimals > 0 && point + 1 + decimals == end && end[-1] != '0' && !is_tiny ? decimals : -1;
}

/* core.json_prepare(text) -> text, { token }
** A plain fraction loses its decimal point: 1.25 becomes 125e-2. An empty array, and a number that
** would not be encoded as it is written, becomes 10^14 plus its index among the tokens. */
static int json_prepare(lua_State *L) {
  size_t size;
  const char *text = luaL_checklstring(L, 1, &size), *copied = text, *p = text;
  int count = 0;
  luaL_Buffer out;
  lua_settop(L, 1);
  lua_pushnil(L);
  luaL_buffinit(L, &out);
  while (*(p += strcspn(p, "\"[+-0123456789"))) {
    const char *start = p;
    p = *p == '"' ? skip_string(p) : token_end(p);
    if (*start == '"' || p == start) {
      p += p == start;
      continue;
    }
    char number[48];
    int decimals = decimals_of(start, p), n;
    if (decimals == 0) continue;
    if (decimals > 0) {
      const char *fraction = p - decimals;
      n = snprintf(number, sizeof number, "%.*s%.*se-%d", (int)(fraction - 1 - start), start,
                   decimals, fraction, decimals);
    } else {
      if (count == 0) {
        lua_newtable(L);
        lua_replace(L, TOKENS);
      }
      lua_pushlstring(L, start, (size_t)(p - start));
      lua_rawseti(L, TOKENS, ++count);
      n = snprintf(number, sizeof number, " %lld ", PLACEHOLDER + count);
    }
    luaL_addlstring(&out, copied, (size_t)(start - copied));
    luaL_addlstring(&out, number, (size_t)n);
    copied = p;
  }
  if (copied != text) luaL_addlstring(&out, copied, size - (size_t)(copied - text));
  luaL_pushresult(&out);
  lua_pushvalue(L, copied == text ? 1 : -1);
  lua_pushvalue(L, TOKENS);
  return 2;
}

/* core.number_text(number) -> text that reads back as the same number, in every locale */
static int number_text(lua_State *L) {
  char text[SDML_NUMBER_ROOM];
  luaL_checktype(L, 1, LUA_TNUMBER);
  sdml_number_text(L, 1, text);
  lua_pushstring(L, text);
  return 1;
}

void sdml_add_json(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"json_prepare", json_prepare}, {"number_text", number_text}, {NULL, NULL}};
  sdml_functions(L, functions);
}
