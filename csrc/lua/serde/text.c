/* Works on JSON as text: see serde/json_scan.h and serde/logical.h. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/base64.h"
#include "lua/local.h"
#include "serde/json_scan.h"
#include "serde/logical.h"

enum { SMALL = 8192, NAMES = 3, VALUES = 4, NAMES_MAX = 16 };

/* Larger room is a userdata on the stack, so that a memory error leaks nothing. */
static char *room_for(lua_State *L, char small[SMALL], size_t size) {
  return size <= SMALL ? small : lua_newuserdata(L, size);
}

static void push_unquoted(lua_State *L, const char *p, const char *end) {
  size_t size = (size_t)(end - p);
  if (!memchr(p, '\\', size)) {
    lua_pushlstring(L, p + 1, size - 2);
    return;
  }
  char small[SMALL], *out = room_for(L, small, size), *out_end = sdm_json_unquote(out, p, end);
  if (out_end) {
    lua_pushlstring(L, out, (size_t)(out_end - out));
  } else {
    lua_pushnil(L);
  }
  if (out != small) lua_remove(L, -2);
}

static void push_name(lua_State *L, const sdm_json_member *m) {
  push_unquoted(L, m->name, m->name_end);
  if (!lua_isnil(L, -1)) return;
  lua_pop(L, 1);
  lua_pushliteral(L, "");
}

static void add_to_lists(void *context, const sdm_json_member *m) {
  lua_State *L = context;
  if (m->name && lua_istable(L, NAMES)) {
    push_name(L, m);
    lua_rawseti(L, NAMES, (int)lua_rawlen(L, NAMES) + 1);
  }
  lua_pushlstring(L, m->value, (size_t)(m->value_end - m->value));
  lua_rawseti(L, VALUES, (int)lua_rawlen(L, VALUES) + 1);
}

/* core.json_scan(text, position [, names, values]) -> the position after the value | nil, position,
** what was expected there. The names and texts of its members are added to the lists. */
static int json_scan(lua_State *L) {
  size_t size;
  const char *text = luaL_checklstring(L, 1, &size);
  lua_Integer at = luaL_checkinteger(L, 2);
  luaL_argcheck(L, at >= 1 && (size_t)at <= size + 1, 2, "outside the text");
  lua_settop(L, VALUES);
  sdm_json_scanner s = {.end = text + size, .context = L};
  if (lua_istable(L, VALUES)) s.visit = add_to_lists;
  const char *after = sdm_json_scan(&s, text + at - 1);
  if (!after) lua_pushnil(L);
  sdml_pushint(L, (after ? after : s.failed_at) - text + 1);
  if (!after) lua_pushstring(L, s.expected);
  return after ? 1 : 3;
}

/* core.json_split(text, position, the likely number of members) -> the position after the value,
** the names and the texts of its members, the line feeds in it | nil unless it is valid */
static int json_split(lua_State *L) {
  size_t size;
  const char *text = luaL_checklstring(L, 1, &size);
  int width = (int)luaL_checkinteger(L, 3);
  lua_settop(L, 2);
  lua_createtable(L, width, 0);
  lua_createtable(L, width, 0);
  bool is_valid = json_scan(L) == 1;
  if (!is_valid) return 0;
  const char *p = text + lua_tointeger(L, 2) - 1, *after = text + lua_tointeger(L, -1) - 1;
  lua_Integer line_feeds = 0;
  for (; (p = memchr(p, '\n', (size_t)(after - p))); p++) line_feeds++;
  lua_insert(L, NAMES);
  lua_pushinteger(L, line_feeds);
  return 4;
}

static void add_by_name(void *context, const sdm_json_member *m) {
  lua_State *L = context;
  push_name(L, m);
  lua_pushlstring(L, m->value, (size_t)(m->value_end - m->value));
  lua_rawset(L, -3);
}

typedef struct selection {
  lua_State *L;
  int count; /* of the names, which follow the text on the stack */
  const char *names[NAMES_MAX];
  size_t sizes[NAMES_MAX];
} selection;

static void add_selected(void *context, const sdm_json_member *m) {
  const selection *s = context;
  size_t size = (size_t)(m->name_end - m->name) - 2;
  for (int i = 0; i < s->count; i++) {
    if (s->sizes[i] != size || memcmp(s->names[i], m->name + 1, size) != 0) continue;
    lua_pushvalue(s->L, i + 2);
    lua_pushlstring(s->L, m->value, (size_t)(m->value_end - m->value));
    lua_rawset(s->L, -3);
  }
}

/* core.json_object(text, names...) -> { [name] = the member's text } | nil unless the text is one
** object. With names, it has only the members that are spelled so. */
static int json_object(lua_State *L) {
  size_t size;
  const char *text = luaL_optlstring(L, 1, "", &size), *p = text + strspn(text, " \t\r\n");
  if (*p != '{') return 0;
  selection chosen = {.L = L, .count = lua_gettop(L) - 1};
  luaL_argcheck(L, chosen.count <= NAMES_MAX, 2, "too many names");
  for (int i = 0; i < chosen.count; i++)
    chosen.names[i] = luaL_checklstring(L, i + 2, &chosen.sizes[i]);
  lua_createtable(L, 0, 8);
  sdm_json_scanner s = {.end = text + size, .visit = add_by_name, .context = L};
  if (chosen.count > 0) s = (sdm_json_scanner){s.end, add_selected, &chosen, NULL, NULL};
  p = sdm_json_scan(&s, p);
  return p && p + strspn(p, " \t\r\n") == s.end;
}

enum { CONVERTERS = 2, MARKS = 3, FAILED = 4, MARK_MIN = 30, MARK_MAX = 400 };

typedef struct rewriter {
  lua_State *L;
  luaL_Buffer out;
  char separator;
  bool has_mark;
} rewriter;

static void push_minified(lua_State *L, const char *p, const char *end) {
  size_t size = (size_t)(end - p);
  char small[SMALL], *out = room_for(L, small, size);
  lua_pushlstring(L, out, (size_t)(sdm_json_minify(out, p, end) - out));
  if (out != small) lua_remove(L, -2);
}

static bool is_mark(lua_State *L, const sdm_json_member *m) {
  ptrdiff_t size = m->value_end - m->value;
  if (size < MARK_MIN || size > MARK_MAX || lua_isnil(L, MARKS)) return false;
  push_minified(L, m->value, m->value_end);
  lua_rawget(L, MARKS);
  bool found = lua_toboolean(L, -1);
  lua_pop(L, 1);
  return found;
}

/* Pushes the converted value, or nothing if the member has no converter. */
static bool push_converted(lua_State *L, const sdm_json_member *m) {
  push_name(L, m);
  lua_rawget(L, CONVERTERS);
  if (!lua_toboolean(L, -1)) {
    lua_pop(L, 1);
    return false;
  }
  lua_pushlstring(L, m->value, (size_t)(m->value_end - m->value));
  lua_call(L, 1, 1);
  if (lua_type(L, -1) == LUA_TSTRING) return true;
  lua_pop(L, 1);
  push_name(L, m);
  lua_replace(L, FAILED);
  return false;
}

static void rewrite_member(void *context, const sdm_json_member *m) {
  rewriter *r = context;
  lua_State *L = r->L;
  luaL_addchar(&r->out, r->separator);
  r->separator = ',';
  luaL_addlstring(&r->out, m->name, (size_t)(m->name_end - m->name));
  luaL_addchar(&r->out, ':');
  bool is_kept = *m->value == 'n';
  if (is_mark(L, m)) is_kept = r->has_mark = true;
  if (!is_kept && !lua_isnil(L, CONVERTERS) && push_converted(L, m)) {
    luaL_addvalue(&r->out);
  } else if (*m->value == '{' || *m->value == '[') {
    push_minified(L, m->value, m->value_end);
    luaL_addvalue(&r->out);
  } else {
    luaL_addlstring(&r->out, m->value, (size_t)(m->value_end - m->value));
  }
}

/* core.json_rewrite(valid object, { [name] = function(text) -> text }?, { [text] = true }?) -> the
** object without white space, whether a member is in that set | nil, the name of a member whose
** function has returned no text. Nulls and the members in the set are not converted. */
static int json_rewrite(lua_State *L) {
  size_t size;
  const char *text = luaL_checklstring(L, 1, &size);
  luaL_argcheck(L, *text == '{', 1, "a JSON object expected");
  lua_settop(L, MARKS);
  for (int i = CONVERTERS; i <= MARKS; i++) {
    if (!lua_isnil(L, i)) luaL_checktype(L, i, LUA_TTABLE);
  }
  lua_pushnil(L);
  rewriter r;
  r.L = L, r.separator = '{', r.has_mark = false;
  luaL_buffinit(L, &r.out);
  sdm_json_scanner s = {.end = text + size, .visit = rewrite_member, .context = &r};
  luaL_argcheck(L, sdm_json_scan(&s, text), 1, "valid JSON expected");
  luaL_addstring(&r.out, r.separator == '{' ? "{}" : "}");
  luaL_pushresult(&r.out);
  lua_pushboolean(L, r.has_mark);
  if (lua_isnil(L, FAILED)) return 2;
  lua_pushnil(L);
  lua_pushvalue(L, FAILED);
  return 2;
}

/* core.json_unquote(valid string) -> its bytes | nil if it has an unpaired surrogate */
static int json_unquote(lua_State *L) {
  size_t size;
  const char *text = luaL_checklstring(L, 1, &size);
  luaL_argcheck(L, size >= 2, 1, "a JSON string expected");
  push_unquoted(L, text, text + size);
  return 1;
}

/* core.json_minify(valid text) */
static int json_minify(lua_State *L) {
  size_t size;
  const char *text = luaL_checklstring(L, 1, &size);
  lua_settop(L, 1);
  if (!strpbrk(text, " \t\r\n")) return 1;
  push_minified(L, text, text + size);
  return 1;
}

/* core.is_utf8(bytes [, first, last]) */
static int is_utf8(lua_State *L) {
  size_t size;
  const char *text = luaL_checklstring(L, 1, &size);
  lua_Integer first = luaL_optinteger(L, 2, 1), last = luaL_optinteger(L, 3, (lua_Integer)size);
  luaL_argcheck(L, first >= 1 && first <= last + 1 && (size_t)last <= size, 2, "outside the text");
  lua_pushboolean(L, sdm_is_utf8(text + first - 1, text + last));
  return 1;
}

static int encode_base64(lua_State *L, sdm_base64_variant variant) {
  size_t size;
  const uint8_t *bytes = (const uint8_t *)luaL_checklstring(L, 1, &size);
  char small[SMALL], *out = room_for(L, small, sdm_base64_size(size));
  char *end = sdm_base64_encode(out, bytes, size, variant);
  lua_pushlstring(L, out, (size_t)(end - out));
  return 1;
}

/* Pushes the bytes of `size` digits, or nothing if one of them is not of the variant. */
static int decode_base64(lua_State *L, const char *text, size_t size, sdm_base64_variant variant) {
  char small[SMALL], *out = room_for(L, small, size);
  if (sdm_base64_decode((uint8_t *)out, text, size, variant) < size) return 0;
  lua_pushlstring(L, out, size * 3 / 4);
  return 1;
}

/* core.to_base64(bytes) -> text, with padding */
static int to_base64(lua_State *L) { return encode_base64(L, SDM_BASE64_STANDARD); }

/* core.to_base64url(bytes) -> text, without padding */
static int to_base64url(lua_State *L) { return encode_base64(L, SDM_BASE64_URL); }

/* core.from_base64(text) -> bytes | nil unless it is base64 with its padding */
static int from_base64(lua_State *L) {
  size_t size;
  const char *text = luaL_checklstring(L, 1, &size);
  if (size % 4 != 0) return 0;
  for (int i = 0; i < 2 && size > 0 && text[size - 1] == '='; i++) size--;
  return decode_base64(L, text, size, SDM_BASE64_STANDARD);
}

/* core.from_base64url(text) -> bytes | nil unless it is URL-safe base64 without padding */
static int from_base64url(lua_State *L) {
  size_t size;
  const char *text = luaL_checklstring(L, 1, &size);
  if (size % 4 == 1) return 0;
  return decode_base64(L, text, size, SDM_BASE64_URL);
}

/* core.decimal_text(bytes, scale) -> text | nil if it is empty or too large */
static int decimal_text(lua_State *L) {
  size_t size;
  const uint8_t *bytes = (const uint8_t *)luaL_checklstring(L, 1, &size);
  lua_Number scale = luaL_checknumber(L, 2);
  size_t room = scale > -1e9 && scale < 1e9 ? sdm_decimal_room(size, (int64_t)scale) : 0;
  if (room == 0) return 0;
  char small[SMALL], *out = room_for(L, small, room);
  lua_pushlstring(L, out, sdm_decimal_text(out, bytes, size, (int64_t)scale));
  return 1;
}

/* core.time_text("date" | "time" | "timestamp", digits, units per second) -> text | nil unless the
** digits are an integer in range. They are text because LuaJIT's numbers would round them. */
static int time_text(lua_State *L) {
  static const char *const KINDS[] = {"date", "time", "timestamp", NULL};
  int kind = luaL_checkoption(L, 1, NULL, KINDS);
  const char *digits = luaL_checkstring(L, 2);
  lua_Integer per_second = luaL_optinteger(L, 3, 1);
  luaL_argcheck(
      L, per_second == 1 || per_second == 1000 || per_second == 1000000 || per_second == 1000000000,
      3, "a power of 1000 expected");
  char out[SDM_TIME_ROOM], *end;
  errno = 0;
  int64_t n = strtoll(digits, &end, 10);
  if (errno != 0 || end == digits || *end || (kind == 0 && n != (int32_t)n)) return 0;
  const char *word = kind == 1 ? NULL : sdm_infinity_of(n, kind == 0 ? 0 : per_second);
  if (word) {
    lua_pushstring(L, word);
    return 1;
  }
  size_t size = kind == 0   ? sdm_date_text(out, (int32_t)n)
                : kind == 1 ? sdm_time_text(out, n, per_second)
                            : sdm_timestamp_text(out, n, per_second);
  lua_pushlstring(L, out, size);
  return 1;
}

const luaL_Reg sdml_json_text_functions[] = {
    {"json_scan", json_scan},           {"json_rewrite", json_rewrite},
    {"json_object", json_object},       {"json_unquote", json_unquote},
    {"json_minify", json_minify},       {"is_utf8", is_utf8},
    {"to_base64", to_base64},           {"from_base64", from_base64},
    {"decimal_text", decimal_text},     {"time_text", time_text},
    {"json_split", json_split},         {"to_base64url", to_base64url},
    {"from_base64url", from_base64url}, {NULL, NULL}};
