/* Runs a compiled schema, and builds a Lua value or JSON text. See lua/sediment/serde/. */
#include <math.h>
#include <string.h>

#include "lua/local.h"
#include "serde/json_scan.h"
#include "serde/output.h"
#include "serde/spelling.h"

enum { ROOMS = 5, NOTES = 6, SMALL = 4096, TYPE_WIDTH = 5, MEMBER_WIDTH = 5 };
#define PROGRAM lua_upvalueindex(1)
#define NAMES lua_upvalueindex(2)
#define ARRAY_META lua_upvalueindex(3)

typedef struct program {
  int32_t count;
  sdm_type types[]; /* The members follow. */
} program;

/* Memory is a userdata, so that an error leaks nothing. */
static void *allocate(sdm_output *o, size_t size) {
  lua_State *L = o->context;
  if (lua_isnil(L, ROOMS)) {
    lua_newtable(L);
    lua_replace(L, ROOMS);
  }
  void *memory = lua_newuserdata(L, size);
  lua_rawseti(L, ROOMS, (int)lua_rawlen(L, ROOMS) + 1);
  return memory;
}

static void push_null(sdm_output *o) { lua_pushlightuserdata(o->context, NULL); }

static void push_boolean(sdm_output *o, bool value) { lua_pushboolean(o->context, value); }

static void push_text(sdm_output *o, const char *p, size_t size) {
  lua_pushlstring(o->context, p, size);
}

static void push_integer(sdm_output *o, int64_t n) {
  char text[SDM_SPELLING_ROOM];
  if (LUA_VERSION_NUM >= 503 || (n > -(1LL << 53) && n < 1LL << 53)) {
    sdml_pushint(o->context, n);
  } else {
    o->is_digits = true;
    push_text(o, text, (size_t)(sdm_spell_signed(text, n) - text));
  }
}

/* LuaJIT keeps its other types in the payloads of NaNs. */
static void push_real(sdm_output *o, double value, bool is_single) {
  if (is_single && isfinite(value)) value = sdm_widened(value);
  lua_pushnumber(o->context, isnan(value) ? (double)NAN : value);
}

static void push_name(sdm_output *o, const sdm_member *m) { lua_rawgeti(o->context, NAMES, m->id); }

static void push_table(sdm_output *o, bool is_object, int expected) {
  lua_State *L = o->context;
  luaL_checkstack(L, 8, NULL);
  lua_createtable(L, is_object ? 0 : expected, is_object ? expected : 0);
  if (is_object || lua_isnil(L, ARRAY_META)) return;
  lua_pushvalue(L, ARRAY_META);
  lua_setmetatable(L, -2);
}

/* Lists the table and the key that get the value below the top, and pops a note about it: true for
** an integer as a string, the spelling of a number, or false to forget an earlier spelling. */
static void note_place(lua_State *L, int position) {
  if (lua_isnil(L, NOTES)) {
    lua_createtable(L, 6, 0);
    lua_replace(L, NOTES);
  }
  int count = (int)lua_rawlen(L, NOTES);
  lua_pushvalue(L, position == 0 ? -4 : -3);
  lua_rawseti(L, NOTES, count + 1);
  if (position == 0) {
    lua_pushvalue(L, -3);
  } else {
    lua_pushinteger(L, position);
  }
  lua_rawseti(L, NOTES, count + 2);
  lua_rawseti(L, NOTES, count + 3);
}

/* Whether a JSON table needs the spelling to write the number on top back. */
static bool needs_spelling(sdm_output *o) {
  char text[SDML_NUMBER_ROOM];
  if (fabs(lua_tonumber(o->context, -1)) >= 0x1p53) return true;
  sdml_number_text(o->context, -1, text);
  return strlen(text) != o->spelling_size || memcmp(text, o->spelling, o->spelling_size) != 0;
}

static void note_value(sdm_output *o, int position) {
  lua_State *L = o->context;
  if (position == 0 && o->has_spellings && sdml_has_key(L, -2)) {
    lua_pushboolean(L, false);
    note_place(L, position);
  }
  if (o->is_digits) {
    lua_pushboolean(L, true);
    note_place(L, position);
  } else if (o->spelling && needs_spelling(o)) {
    lua_pushlstring(L, o->spelling, o->spelling_size);
    note_place(L, position);
    o->has_spellings = true;
  }
  o->is_digits = false;
  o->spelling = NULL;
}

static void put(sdm_output *o, int position) {
  if (o->is_digits || o->spelling || o->has_spellings) note_value(o, position);
  if (position == 0) {
    lua_rawset(o->context, -3);
  } else {
    lua_rawseti(o->context, -2, position);
  }
}

static void leave_table(sdm_output *o, bool is_object) { (void)o, (void)is_object; }

static const sdm_sink LUA_SINK = {push_null, push_boolean,      push_integer, push_real, push_text,
                                  push_text, sdm_output_parsed, push_name,    push_text, push_table,
                                  put,       leave_table};

enum { AS_LUA, AS_JSON, AS_FULL_JSON };

static bool decode(sdm_output *o, const sdm_type *type, const char *p, size_t size, bool is_full) {
  const uint8_t *bytes = (const uint8_t *)p;
  bool is_protobuf = type->kind == SDM_KIND_INDEX;
  sdm_output_limit(o, size, is_protobuf ? SDM_PROTOBUF_ITEMS_PER_BYTE : SDM_AVRO_ITEMS_PER_BYTE);
  if (is_protobuf) return sdm_protobuf_decode(o, type, bytes, size, is_full);
  if (type->kind != SDM_KIND_JSON) return sdm_avro_decode(o, type, bytes, size);
  return sdm_output_json(o, p, size) ||
         sdm_output_fail(o, "it is not one JSON value in UTF-8 with " SDM_JSON_DEPTH_RULE);
}

/* run(bytes, position, type, mode) -> value, the list of note_place or nil
** | nil, the problem, the name of its field or nil */
static int run(lua_State *L) {
  const program *code = lua_touserdata(L, PROGRAM);
  size_t size;
  const char *bytes = luaL_checklstring(L, 1, &size);
  lua_Integer at = luaL_checkinteger(L, 2), root = lua_tointeger(L, 3), mode = lua_tointeger(L, 4);
  luaL_argcheck(L, at >= 1 && (size_t)at <= size + 1, 2, "outside the bytes");
  luaL_argcheck(L, root >= 0 && root < code->count, 3, "unknown type");
  lua_settop(L, ROOMS - 1);
  lua_settop(L, NOTES);
  char text[SMALL], scratch[SMALL];
  sdm_output o = {.sink = mode == AS_LUA ? &LUA_SINK : &SDM_JSON_SINK,
                  .allocate = allocate,
                  .context = L,
                  .text = {text, 0, SMALL},
                  .scratch = {scratch, 0, SMALL}};
  if (decode(&o, &code->types[root], bytes + at - 1, size + 1 - (size_t)at, mode == AS_FULL_JSON)) {
    if (mode != AS_LUA) lua_pushlstring(L, o.text.data, o.text.size);
    lua_pushvalue(L, NOTES);
    return 2;
  }
  lua_settop(L, 0);
  lua_pushnil(L);
  lua_pushstring(L, o.error);
  if (o.field) push_name(&o, o.field);
  return o.field ? 3 : 2;
}

static int32_t integer_in(lua_State *L, int list, int index, int64_t min, int64_t max) {
  lua_rawgeti(L, list, index);
  lua_Number n = lua_tonumber(L, -1);
  luaL_argcheck(L, n >= (lua_Number)min && n <= (lua_Number)max, list, "a number is out of range");
  lua_pop(L, 1);
  return (int32_t)n;
}

static void load_member(lua_State *L, const program *code, sdm_member *m, int id) {
  int at = (id - 1) * MEMBER_WIDTH;
  m->id = id;
  m->type = &code->types[integer_in(L, 2, at + 1, 0, code->count - 1)];
  m->number = integer_in(L, 2, at + 2, INT32_MIN, INT32_MAX);
  m->flags = integer_in(L, 2, at + 3, 0, INT32_MAX);
  m->oneof = integer_in(L, 2, at + 4, 0, id);
  m->ordered = integer_in(L, 2, at + 5, 0, INT32_MAX);
  lua_rawgeti(L, 3, id);
  luaL_argcheck(L, lua_type(L, -1) == LUA_TSTRING, 3, "a name is not a string");
  m->name = lua_tolstring(L, -1, &m->name_size);
  lua_pop(L, 1);
}

/* core.serde_load(types, members, names, metatable of arrays) -> run
** The first two are flat lists of integers. `names` must not change afterwards. */
static int load(lua_State *L) {
  for (int i = 1; i <= 3; i++) luaL_checktype(L, i, LUA_TTABLE);
  if (!lua_isnoneornil(L, 4)) luaL_checktype(L, 4, LUA_TTABLE);
  lua_settop(L, 4);
  size_t types = lua_rawlen(L, 1) / TYPE_WIDTH, count = lua_rawlen(L, 3);
  program *code =
      lua_newuserdata(L, sizeof *code + types * sizeof(sdm_type) + count * sizeof(sdm_member));
  sdm_member *members = (sdm_member *)(code->types + types);
  code->count = (int32_t)types;
  for (int i = 0; i < (int)count; i++) load_member(L, code, &members[i], i + 1);
  for (int i = 0; i < code->count; i++) {
    sdm_type *type = &code->types[i];
    int at = i * TYPE_WIDTH, first = integer_in(L, 1, at + 4, 0, (int64_t)count);
    type->kind = (sdm_kind)integer_in(L, 1, at + 1, 0, SDM_KINDS - 1);
    type->size = integer_in(L, 1, at + 2, -1, INT32_MAX);
    type->scale = integer_in(L, 1, at + 3, INT32_MIN, INT32_MAX);
    type->count = integer_in(L, 1, at + 5, 0, (int64_t)count - first);
    type->members = members + first;
  }
  lua_pushvalue(L, 3);
  lua_pushvalue(L, 4);
  lua_pushcclosure(L, run, 3);
  return 1;
}

const luaL_Reg sdml_decoder_functions[] = {{"serde_load", load}, {NULL, NULL}};
