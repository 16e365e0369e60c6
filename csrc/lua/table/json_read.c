/* Decodes the usual JSON value of a table in one pass, to what lua/sediment/table/values/json.lua
** gets from lua-cjson. It declines whatever is not standard JSON, so lua-cjson decides about that.
** */
#include <string.h>

#include "lua/local.h"
#include "serde/json_scan.h"
#include "serde/spelling.h"

enum { DEPTH_MAX = 100, SMALL = 1024, PLAIN_DIGITS = 14, EXACT_DIGITS = 15 };
enum { NULL_VALUE = 2, ARRAY_META, ARRAYS, SPELLINGS, DEFERRED }; /* stack indexes */
#define EXACT 9007199254740992.0

typedef struct reader {
  lua_State *L;
  int depth, deferred;
  bool has_notes; /* A repeated name could then replace a number that has a note. */
} reader;

static bool is_digit(char c) { return c >= '0' && c <= '9'; }

static const char *skip_space(const char *p) {
  while (*p == ' ' || *p == '\n' || *p == '\t' || *p == '\r') p++;
  return p;
}

static const char *skip_digits(const char *p) {
  while (is_digit(*p)) p++;
  return p;
}

/* Each of the following pushes one value and returns the end of its text, or returns NULL. */

static const char *read_escaped(lua_State *L, const char *start) {
  sdm_json_scanner s = {0};
  const char *end = sdm_json_scan(&s, start);
  if (!end) return NULL;
  char small[SMALL],
      *out = end - start <= SMALL ? small : lua_newuserdata(L, (size_t)(end - start));
  char *out_end = sdm_json_unquote(out, start, end);
  if (!out_end) return NULL;
  lua_pushlstring(L, out, (size_t)(out_end - out));
  if (out != small) lua_remove(L, -2);
  return end;
}

static const char *read_string(lua_State *L, const char *start) {
  const char *p = start + 1;
  while ((uint8_t)*p >= ' ' && *p != '"' && *p != '\\') p++;
  if (*p != '"') return read_escaped(L, start);
  lua_pushlstring(L, start + 1, (size_t)(p - start - 1));
  return p + 1;
}

/* The stack ends with the parent, the key if `position` is 0, and the value. */
static void push_parent(lua_State *L, int top, int position) {
  lua_pushvalue(L, top - (position ? 1 : 2));
}

static void push_key(lua_State *L, int top, int position) {
  if (position) {
    lua_pushinteger(L, position);
  } else {
    lua_pushvalue(L, top - 1);
  }
}

/* spellings[parent][key] = { value = the number on top, text = its token } */
static void note_spelling(reader *r, int position, const char *p, const char *end) {
  lua_State *L = r->L;
  int top = lua_gettop(L);
  push_parent(L, top, position);
  lua_rawget(L, SPELLINGS);
  if (lua_isnil(L, -1)) {
    lua_newtable(L);
    push_parent(L, top, position);
    lua_pushvalue(L, -2);
    lua_rawset(L, SPELLINGS);
  }
  push_key(L, top, position);
  lua_createtable(L, 0, 2);
  lua_pushvalue(L, top);
  lua_setfield(L, -2, "value");
  lua_pushlstring(L, p, (size_t)(end - p));
  lua_setfield(L, -2, "text");
  lua_rawset(L, -3);
  lua_settop(L, top);
  r->has_notes = true;
}

/* Lists the parent of the value on top for Lua, with its key or with false. */
static void list_place(reader *r, int position, bool with_key) {
  lua_State *L = r->L;
  int top = lua_gettop(L);
  if (r->deferred == 0) {
    lua_createtable(L, 2, 0);
    lua_replace(L, DEFERRED);
  }
  push_parent(L, top, position);
  lua_rawseti(L, DEFERRED, ++r->deferred);
  if (with_key) {
    push_key(L, top, position);
  } else {
    lua_pushboolean(L, false);
  }
  lua_rawseti(L, DEFERRED, ++r->deferred);
}

/* Leaves a number of 2^53 or more to Lua: its token is the value, and its place is listed. */
static void defer(reader *r, int position, const char *p, const char *end) {
  lua_pushlstring(r->L, p, (size_t)(end - p));
  list_place(r, position, true);
  r->has_notes = true;
}

static bool push_integer(lua_State *L, const char *p, const char *end) {
  bool is_negative = *p == '-';
  uint64_t n = 0, max = LUA_VERSION_NUM >= 503 ? INT64_MAX : (1ULL << 53) - 1;
  if (end - p - is_negative > 19) return false;
  for (p += is_negative; p < end; p++) n = n * 10 + (uint64_t)(*p - '0');
  if (n > max) return false;
  sdml_pushint(L, is_negative ? -(int64_t)n : (int64_t)n);
  return true;
}

/* Whether the number on top would be encoded as this token, which has a point or an exponent. */
static bool is_canonical(lua_State *L, const char *p, const char *end, bool has_exponent) {
  const char *digits = p + (*p == '-');
  if (!has_exponent && end[-1] == '0') return false;
  if (!has_exponent && end - digits <= PLAIN_DIGITS + 1 && strncmp(digits, "0.0000", 6) != 0)
    return true;
  char text[SDML_NUMBER_ROOM];
  sdml_number_text(L, -1, text);
  return strlen(text) == (size_t)(end - p) && memcmp(text, p, (size_t)(end - p)) == 0;
}

static const char *read_number(reader *r, const char *p, int position) {
  lua_State *L = r->L;
  const char *digits = p + (*p == '-'), *point = skip_digits(digits), *end = point;
  if (point == digits || (*digits == '0' && point - digits > 1)) return NULL;
  if (*end == '.' && is_digit(end[1])) end = skip_digits(end + 1);
  bool has_exponent = *end == 'e' || *end == 'E';
  if (has_exponent) {
    end += end[1] == '+' || end[1] == '-' ? 2 : 1;
    if (!is_digit(*end)) return NULL;
    end = skip_digits(end);
  }
  bool is_negative_zero = *p == '-' && *digits == '0';
  if (end == point && !is_negative_zero && push_integer(L, p, end)) return end;
  if (r->depth == 0) return NULL;
  double value = end == point ? EXACT : sdm_read_real(p);
  if (value <= -EXACT || value >= EXACT || (value == 0 && *p == '-')) {
    defer(r, position, p, end);
    return end;
  }
  if ((double)(int64_t)value == value) {
    sdml_pushint(L, (int64_t)value);
  } else {
    lua_pushnumber(L, value);
  }
  if (is_canonical(L, p, end, has_exponent)) return end;
  note_spelling(r, position, p, end);
  if (end - p > EXACT_DIGITS) list_place(r, position, false); /* for serde/json/long_decimals.lua */
  return end;
}

static const char *read_value(reader *r, const char *p, int position);

static const char *read_items(reader *r, const char *p) {
  lua_State *L = r->L;
  if (lua_istable(L, ARRAY_META)) {
    lua_pushvalue(L, ARRAY_META);
    lua_setmetatable(L, -2);
  } else {
    lua_pushvalue(L, -1);
    lua_pushboolean(L, true);
    lua_rawset(L, ARRAYS);
  }
  if (*p == ']') return p + 1;
  for (int position = 1; (p = read_value(r, p, position)); position++) {
    lua_rawseti(L, -2, position);
    if (*(p = skip_space(p)) != ',') return *p == ']' ? p + 1 : NULL;
    p = skip_space(p + 1);
  }
  return NULL;
}

static bool is_repeated(lua_State *L) {
  lua_pushvalue(L, -1);
  lua_rawget(L, -3);
  bool is_taken = !lua_isnil(L, -1);
  lua_pop(L, 1);
  return is_taken;
}

static const char *read_members(reader *r, const char *p) {
  lua_State *L = r->L;
  if (*p == '}') return p + 1;
  while (*p == '"' && (p = read_string(L, p))) {
    if (*(p = skip_space(p)) != ':' || (r->has_notes && is_repeated(L))) return NULL;
    if (!(p = read_value(r, skip_space(p + 1), 0))) return NULL;
    lua_rawset(L, -3);
    if (*(p = skip_space(p)) != ',') return *p == '}' ? p + 1 : NULL;
    p = skip_space(p + 1);
  }
  return NULL;
}

static const char *read_value(reader *r, const char *p, int position) {
  lua_State *L = r->L;
  switch (*p) {
  case '"': return read_string(L, p);
  case 'n': lua_pushvalue(L, NULL_VALUE); return strncmp(p, "null", 4) == 0 ? p + 4 : NULL;
  case 't': lua_pushboolean(L, true); return strncmp(p, "true", 4) == 0 ? p + 4 : NULL;
  case 'f': lua_pushboolean(L, false); return strncmp(p, "false", 5) == 0 ? p + 5 : NULL;
  case '[':
  case '{': break;
  default: return read_number(r, p, position);
  }
  if (++r->depth > DEPTH_MAX || !lua_checkstack(L, 12)) return NULL;
  lua_newtable(L);
  p = (*p == '[' ? read_items : read_members)(r, skip_space(p + 1));
  r->depth--;
  return p;
}

/* core.json_read(text, null, metatable of arrays or nil, arrays, spellings)
**   -> value, { parent, key or false, ... } or nil | nothing if it declines */
static int json_read(lua_State *L) {
  size_t size;
  const char *text = luaL_checklstring(L, 1, &size);
  luaL_checktype(L, ARRAYS, LUA_TTABLE);
  luaL_checktype(L, SPELLINGS, LUA_TTABLE);
  lua_settop(L, SPELLINGS);
  lua_pushnil(L);
  reader r = {.L = L};
  const char *end = read_value(&r, skip_space(text), 0);
  if (!end || skip_space(end) != text + size) return 0;
  lua_pushvalue(L, DEFERRED);
  return 2;
}

void sdml_add_json_read(lua_State *L) {
  static const luaL_Reg functions[] = {{"json_read", json_read}, {NULL, NULL}};
  sdml_functions(L, functions);
}
