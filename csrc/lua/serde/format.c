/* core.format: string.format for %s, %x, %d and %0Nd alone. Lua's own calls snprintf for each
** number, which took a tenth of a queue's task. */
#include "lua/local.h"
#include "base/decimal.h"

static void add_decimal(luaL_Buffer *out, int64_t n, int width) {
  if (n >= 0 && n < 10 && width == 0) {
    luaL_addchar(out, (char)('0' + n));
    return;
  }
  uint8_t text[SDM_DECIMAL_MAX];
  int size = (int)(sdm_put_decimal(text, n) - text), sign = n < 0;
  if (sign) luaL_addchar(out, '-');
  for (; width > size; width--) luaL_addchar(out, '0');
  luaL_addlstring(out, (const char *)text + sign, (size_t)(size - sign));
}

static void add_hexadecimal(luaL_Buffer *out, uint64_t n) {
  char text[16];
  size_t at = sizeof text;
  do {
    text[--at] = "0123456789abcdef"[n & 15];
    n >>= 4;
  } while (n != 0);
  luaL_addlstring(out, text + at, sizeof text - at);
}

int sdml_format(lua_State *L) {
  size_t size;
  const char *p = luaL_checklstring(L, 1, &size), *end = p + size;
  int arg = 1, top = lua_gettop(L);
  luaL_Buffer out;
  luaL_buffinit(L, &out);
  for (; p < end; p++) {
    if (*p != '%') {
      luaL_addchar(&out, *p);
      continue;
    }
    if (++arg > top) return luaL_argerror(L, arg, "no value");
    int width = 0;
    if (*++p == '0') {
      for (; *p >= '0' && *p <= '9' && width < 10; p++) width = 10 * width + (*p - '0');
    }
    if (*p == 'd') {
      add_decimal(&out, luaL_checkinteger(L, arg), width);
    } else if (*p == 's' && width == 0) {
      const char *text = luaL_checklstring(L, arg, &size);
      luaL_addlstring(&out, text, size);
    } else if (*p == 'x' && width == 0) {
      add_hexadecimal(&out, (uint64_t)luaL_checkinteger(L, arg));
    } else {
      return luaL_argerror(L, 1, "unsupported conversion");
    }
  }
  luaL_pushresult(&out);
  return 1;
}
