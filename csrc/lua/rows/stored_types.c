/* Counts the types of the members of stored rows, for command/load/stored_types.lua. */
#include <string.h>

#include "lua/rows/rows.h"
#include "serde/json_scan.h"

enum { TEXT = 1, COUNTS };

typedef struct tally {
  lua_State *L;
  lua_Integer items; /* of an array, so far */
} tally;

static const char *type_of(const sdm_json_member *m) {
  switch (*m->value) {
  case '"': return m->value[1] == '"' ? "empty" : "text";
  case '{':
  case '[': return "text";
  case 't':
  case 'f': return "booleans";
  case 'n': return "null";
  default: return "numbers";
  }
}

/* Pushes nil if the name has an unpaired surrogate. */
static void push_name(lua_State *L, const sdm_json_member *m) {
  size_t size = (size_t)(m->name_end - m->name);
  if (!memchr(m->name, '\\', size)) {
    lua_pushlstring(L, m->name + 1, size - 2);
    return;
  }
  char *name = lua_newuserdata(L, size), *end = sdm_json_unquote(name, m->name, m->name_end);
  if (end) {
    lua_pushlstring(L, name, (size_t)(end - name));
  } else {
    lua_pushnil(L);
  }
  lua_remove(L, -2);
}

static void count_member(void *context, const sdm_json_member *m) {
  tally *t = context;
  lua_State *L = t->L;
  if (m->name) {
    push_name(L, m);
  } else {
    lua_pushinteger(L, ++t->items);
  }
  lua_rawget(L, COUNTS);
  if (lua_istable(L, -1)) {
    const char *type = type_of(m);
    lua_getfield(L, -1, type);
    lua_pushinteger(L, lua_tointeger(L, -1) + 1);
    lua_setfield(L, -3, type);
  }
  lua_settop(L, COUNTS);
}

/* core.count_types(JSON text, { [a member's name or an item's number] = counts }) adds one to
** `text`, `empty`, `numbers`, `booleans` or `null` in the counts of each such member. */
static int count_types(lua_State *L) {
  size_t size;
  const char *text = luaL_checklstring(L, TEXT, &size);
  luaL_checktype(L, COUNTS, LUA_TTABLE);
  lua_settop(L, COUNTS);
  tally t = {.L = L};
  sdm_json_scanner s = {.end = text + size, .visit = count_member, .context = &t};
  sdm_json_scan(&s, sdm_json_skip_space(text));
  return 0;
}

const luaL_Reg sdml_stored_types_functions[] = {{"count_types", count_types}, {NULL, NULL}};
