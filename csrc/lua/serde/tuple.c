/* The key format `tuple`, for lua/sediment/format/tuple.lua. */
#include "lua/serde/tuple.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "serde/spelling.h"

#define PUT(out, literal) ((char *)mempcpy(out, literal, sizeof(literal) - 1))

enum { BIAS = 500, EXPONENT_DIGITS = 3, NUMERIC_STRING_MAX = 399 };
enum { STACK_ROOM = 2048, PIECE = 512 };
enum { MARK = 1 }; /* starts a number, and an escaped byte of a string */

static bool are_digits(const char *text, size_t size) {
  size_t count = 0;
  while (count < size && sdm_is_digit(text[count])) count++;
  return count == size;
}

static char complement(char digit) { return (char)('0' + '9' - digit); }

/* ---- encoding ---- */

static char *put_decimal(char *out, bool is_negative, int exponent, const char *digits,
                         size_t count) {
  *out++ = MARK;
  *out++ = is_negative ? 'n' : 'p';
  char *end = mempcpy(sdm_spell_signed(out, BIAS + exponent), digits, count);
  if (!is_negative) return PUT(end, "\0");
  for (; out < end; out++) *out = complement(*out);
  return PUT(end, "~\0");
}

static char *put_whole(char *out, bool is_negative, const char *digits, size_t count) {
  return put_decimal(out, is_negative, (int)count - 1, digits, count);
}

/* Whether the text is an integer of 2^53 or more, without leading zeros. */
static bool is_large_integer(const char *digits, size_t count) {
  static const char LEAST[] = "9007199254740992";
  const size_t least_count = sizeof LEAST - 1;
  if (count < least_count || *digits == '0' || !are_digits(digits, count)) return false;
  return count > least_count || memcmp(digits, LEAST, least_count) >= 0;
}

/* LuaJIT decodes a large integer as its digits, so such a string counts as that integer. */
char *sdml_tuple_put_string(char *out, const char *text, size_t size) {
  bool is_negative = size > 0 && *text == '-';
  if (size <= NUMERIC_STRING_MAX && is_large_integer(text + is_negative, size - is_negative)) {
    return put_whole(out, is_negative, text + is_negative, size - is_negative);
  }
  for (size_t i = 0; i < size; i++) {
    bool is_escaped = (uint8_t)text[i] <= MARK;
    if (is_escaped) *out++ = MARK;
    *out++ = (char)(text[i] + is_escaped);
  }
  return PUT(out, "\0");
}

char *sdml_tuple_put_integer(char *out, int64_t n) {
  char digits[SDM_SPELLING_ROOM];
  if (n == 0) return PUT(out, "\1o\0");
  const char *end = sdm_spell_unsigned(digits, n < 0 ? 0 - (uint64_t)n : (uint64_t)n);
  return put_whole(out, n < 0, digits, (size_t)(end - digits));
}

/* Stored keys have the digits of the host's own string.format. That rounds a tie, such as
** 1 + 2^-17 to 17 digits, to even in Lua 5.4 but up in LuaJIT, so snprintf would miss some keys. */
static const char *push_formatted(lua_State *L, const char *pattern, double n) {
  luaL_checkstack(L, 3, NULL);
  lua_pushstring(L, pattern);
  lua_getfield(L, -1, "format");
  lua_insert(L, -2);
  lua_pushnumber(L, n);
  lua_call(L, 2, 1);
  return luaL_checkstring(L, -1);
}

char *sdml_tuple_put_double(lua_State *L, char *out, double n) {
  bool is_whole = fabs(n) >= 0x1p52 || n == (double)(int64_t)n; /* floor() would need libm. */
  if (is_whole && n >= -0x1p63 && n < 0x1p63) return sdml_tuple_put_integer(out, (int64_t)n);
  char digits[SDML_TUPLE_NUMBER_ROOM - 8];
  size_t count = 0;
  const char *text = push_formatted(L, is_whole ? "%.0f" : "%.16e", fabs(n));
  for (; *text && *text != 'e' && count < sizeof digits; text++) {
    if (sdm_is_digit(*text)) digits[count++] = *text; /* The locale chooses the decimal point. */
  }
  int exponent = *text == 'e' ? (int)strtol(text + 1, NULL, 10) : (int)count - 1;
  lua_pop(L, 1);
  while (!is_whole && count > 1 && digits[count - 1] == '0') count--;
  return put_decimal(out, n < 0, exponent, digits, count);
}

char *sdml_tuple_put_number(lua_State *L, char *out, int index) {
#if LUA_VERSION_NUM >= 503
  if (lua_isinteger(L, index)) return sdml_tuple_put_integer(out, lua_tointeger(L, index));
#endif
  double n = lua_tonumber(L, index);
  return isfinite(n) ? sdml_tuple_put_double(L, out, n) : NULL;
}

/* Adds the value at `index` as a part. Returns false unless it is a string or a finite number. */
static bool add_part(lua_State *L, luaL_Buffer *b, int index) {
  char few[STACK_ROOM];
  int type = lua_type(L, index);
  if (type == LUA_TNUMBER) {
    const char *end = sdml_tuple_put_number(L, few, index);
    if (end) luaL_addlstring(b, few, (size_t)(end - few));
    return end != NULL;
  }
  if (type != LUA_TSTRING) return false;
  size_t size;
  const char *text = lua_tolstring(L, index, &size);
  /* A long string is no number, so it can be escaped in pieces, each without the terminator. */
  for (; size > PIECE + NUMERIC_STRING_MAX; text += PIECE, size -= PIECE) {
    luaL_addlstring(b, few, (size_t)(sdml_tuple_put_string(few, text, PIECE) - few) - 1);
  }
  luaL_addlstring(b, few, (size_t)(sdml_tuple_put_string(few, text, size) - few));
  return true;
}

/* core.tuple_part(value) -> its bytes | nil */
static int tuple_part(lua_State *L) {
  luaL_Buffer b;
  lua_settop(L, 1);
  luaL_buffinit(L, &b);
  bool is_part = add_part(L, &b, 1);
  luaL_pushresult(&b);
  if (!is_part) lua_pushnil(L);
  return 1;
}

/* core.tuple_bytes(list) -> bytes | nil. It uses no metamethod. */
static int tuple_bytes(lua_State *L) {
  enum { LIST = 1, PART };
  luaL_Buffer b;
  luaL_checktype(L, LIST, LUA_TTABLE);
  lua_settop(L, PART);
  size_t count = sdml_count_fields(L, LIST);
  bool is_tuple = true;
  luaL_buffinit(L, &b);
  /* A hole or a named member leaves an index without a part. */
  for (size_t i = 1; is_tuple && i <= count; i++) {
    lua_rawgeti(L, LIST, (int)i);
    lua_replace(L, PART);
    is_tuple = add_part(L, &b, PART);
  }
  luaL_pushresult(&b);
  if (!is_tuple) lua_pushnil(L);
  return 1;
}

/* ---- decoding. The bytes can be anything, since another producer may have written them. ---- */

/* The arguments of both functions. The second turns a text such as "25e-1" into the usual one. */
enum { ARG_BYTES = 1, ARG_RESPELL };

/* No byte becomes more than an escape in JSON. A number has at least six, so its text fits too. */
enum { TEXT_FACTOR = 6, RESPELLED_MAX = 32 };

static char *room_for_text(lua_State *L, size_t size, char few[STACK_ROOM]) {
  size_t room = TEXT_FACTOR * size + SDM_SPELLING_ROOM;
  return room <= STACK_ROOM ? few : lua_newuserdata(L, room);
}

static char *respell(lua_State *L, char *text, const char *end) {
  size_t size;
  lua_pushvalue(L, ARG_RESPELL);
  lua_pushlstring(L, text, (size_t)(end - text));
  lua_call(L, 1, 1);
  const char *respelled = luaL_checklstring(L, -1, &size);
  luaL_argcheck(L, size <= RESPELLED_MAX, ARG_RESPELL, "its text is too long");
  char *out = mempcpy(text, respelled, size);
  lua_pop(L, 1);
  return out;
}

/* `part` has no terminator. Returns NULL unless it is a number. */
static char *put_number_text(lua_State *L, char *out, const char *part, size_t size) {
  if (size < 2 || part[0] != MARK) return NULL;
  if (size == 2 && part[1] == 'o') return PUT(out, "0");
  bool is_negative = part[1] == 'n';
  if (!is_negative && part[1] != 'p') return NULL;
  const char *digits = part + 2;
  size_t count = size - 2 - (part[size - 1] == '~');
  if (count <= EXPONENT_DIGITS || !are_digits(digits, count)) return NULL;

  if (is_negative) *out++ = '-';
  char *text = out;
  int64_t biased = 0;
  for (size_t i = 0; i < count; i++) {
    char digit = is_negative ? complement(digits[i]) : digits[i];
    if (i < EXPONENT_DIGITS) {
      biased = 10 * biased + (digit - '0');
    } else {
      *out++ = digit;
    }
  }
  int64_t scale = biased - BIAS + 1 - (out - text);
  return scale == 0 ? out : respell(L, text, sdm_spell_signed(PUT(out, "e"), scale));
}

static char *put_json_escape(char *out, uint8_t byte) {
  *out++ = '\\';
  if (byte < ' ') {
    out = PUT(out, "u00");
    *out++ = (char)('0' + (byte >> 4));
    byte = (uint8_t) "0123456789abcdef"[byte & 15];
  }
  *out++ = (char)byte;
  return out;
}

static char *put_string_text(char *out, const char *part, size_t size, bool is_json) {
  for (size_t i = 0; i < size; i++) {
    uint8_t byte = (uint8_t)part[i];
    if (byte == MARK && i + 1 < size && (uint8_t)(part[i + 1] - 1) <= MARK) {
      byte = (uint8_t)(part[++i] - 1);
    }
    if (is_json && (byte < ' ' || byte == '"' || byte == '\\')) {
      out = put_json_escape(out, byte);
    } else {
      *out++ = (char)byte;
    }
  }
  return out;
}

/* core.tuple_part_text(a part without its terminator, respell) -> text, whether it is a number */
static int tuple_part_text(lua_State *L) {
  char few[STACK_ROOM];
  size_t size;
  const char *part = luaL_checklstring(L, ARG_BYTES, &size);
  lua_settop(L, ARG_RESPELL);
  char *text = room_for_text(L, size, few);
  const char *end = put_number_text(L, text, part, size);
  bool is_number = end != NULL;
  if (!is_number) end = put_string_text(text, part, size, false);
  lua_pushlstring(L, text, (size_t)(end - text));
  lua_pushboolean(L, is_number);
  return 2;
}

static char *put_json_item(lua_State *L, char *out, const char *part, size_t size) {
  char *end = put_number_text(L, out, part, size);
  return end ? end : PUT(put_string_text(PUT(out, "\""), part, size, true), "\"");
}

/* core.tuple_text(bytes, respell) -> a JSON array | nil if the bytes are no tuple */
static int tuple_text(lua_State *L) {
  char few[STACK_ROOM];
  size_t size;
  const char *bytes = luaL_checklstring(L, ARG_BYTES, &size);
  lua_settop(L, ARG_RESPELL);
  if (size > 0 && bytes[size - 1] != '\0') {
    lua_pushnil(L);
    return 1;
  }
  char *text = room_for_text(L, size, few), *out = PUT(text, "[");
  for (size_t at = 0, part_size; at < size; at += part_size + 1) {
    part_size = strlen(bytes + at);
    out = put_json_item(L, at > 0 ? PUT(out, ",") : out, bytes + at, part_size);
  }
  lua_pushlstring(L, text, (size_t)(PUT(out, "]") - text));
  return 1;
}

const luaL_Reg sdml_tuple_functions[] = {{"tuple_part", tuple_part},
                                         {"tuple_bytes", tuple_bytes},
                                         {"tuple_part_text", tuple_part_text},
                                         {"tuple_text", tuple_text},
                                         {NULL, NULL}};
