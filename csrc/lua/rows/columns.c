/* The columns of a CSV file: what their fields look like, and each row as a JSON object.
** command/produce/types.lua chooses the types, and has the messages.
**
** A row is passed as three arguments: its fields in UTF-8, one for each column; the set of the
** quoted ones, or nil if there are no null markers; and its line. */
#include <string.h>

#include "lua/bulk/escape.h"
#include "lua/rows/rows.h"
#include "lua/rows/spelling.h"

static const char COLUMNS[] = "sediment.columns";

enum { SELF = 1, FIELDS, QUOTED, LINE, AFTER_ROW };
enum { SMALL = 4096, EXAMPLE_MAX = 31 };

/* An undecided column takes only empty fields and markers, until other text decides it. */
typedef enum type { TEXT, UNDECIDED, NUMBERS, BOOLEANS, NULLABLE_BOOLEANS } type;
static const char *const TYPES[] = {"text",     "undecided",         "numbers",
                                    "booleans", "nullable_booleans", NULL};

typedef struct column {
  sdml_field member; /* such as "name": */
  bool is_optional;  /* an empty field is left out */
  type type;
  unsigned looks;

  /* The first field with the weightiest look so far: text, a marker, a decimal comma, thousands. */
  char example[EXAMPLE_MAX + 1];
  lua_Integer example_line;
} column;

/* A text that stands for null. */
typedef struct marker {
  sdml_field text;
  bool if_bare, if_quoted;
  bool has_bare;           /* the input has had it without quotes */
  lua_Integer quoted_line; /* the first on which a text column had it in quotes, or 0 */
} marker;

/* The markers follow the columns. The strings of both belong to the object's owner. */
typedef struct columns {
  sdml_object object;
  char decimal_mark;  /* or 0 */
  bool doubts_points; /* 1.200 is rejected, unless its column has had a number such as 9.50 */
  int count, marker_count;
  marker *markers;
  column items[];
} columns;

static columns *columns_check(lua_State *L) { return luaL_checkudata(L, SELF, COLUMNS); }

static int column_check(lua_State *L, const columns *c, int argument) {
  lua_Integer number = luaL_checkinteger(L, argument);
  luaL_argcheck(L, number >= 1 && number <= c->count, argument, "no such column");
  return (int)number - 1;
}

/* Pops a string that stays alive in its table. */
static sdml_field pop_string(lua_State *L) {
  sdml_field field = {"", 0};
  if (lua_type(L, -1) != LUA_TSTRING) luaL_error(L, "a string is expected");
  field.text = lua_tolstring(L, -1, &field.size);
  lua_pop(L, 1);
  return field;
}

static bool pop_flag(lua_State *L) {
  bool value = lua_toboolean(L, -1);
  lua_pop(L, 1);
  return value;
}

static sdml_field field_at(lua_State *L, int i) {
  lua_rawgeti(L, FIELDS, i + 1);
  return pop_string(L);
}

/* ---- creating ---- */

/* Pushes the list of that name, and returns its length. */
static int push_list(lua_State *L, const char *name) {
  lua_getfield(L, 1, name);
  luaL_checktype(L, -1, LUA_TTABLE);
  return (int)lua_rawlen(L, -1);
}

/* Takes the table on top. */
static marker marker_of(lua_State *L) {
  marker m = {};
  lua_getfield(L, -1, "text");
  m.text = pop_string(L);
  lua_getfield(L, -1, "bare");
  m.if_bare = pop_flag(L);
  lua_getfield(L, -1, "quoted");
  m.if_quoted = pop_flag(L);
  lua_pop(L, 1);
  return m;
}

/* core.csv_columns { members = { '"name":', ... }, optional = { [column] = true }, markers =
** { { text =, bare =, quoted = }, ... }, decimal_mark =, has_semicolons = }
** The caller must not change these tables afterwards. Each column begins as text. */
static int columns_new(lua_State *L) {
  enum { OPTIONS = 1, MEMBERS, OPTIONAL, MARKERS };
  luaL_checktype(L, OPTIONS, LUA_TTABLE);
  lua_settop(L, OPTIONS);
  int count = push_list(L, "members");
  push_list(L, "optional");
  int marker_count = push_list(L, "markers");
  size_t size = (size_t)count * sizeof(column) + (size_t)marker_count * sizeof(marker);
  columns *c = sdml_new(L, sizeof *c + size, COLUMNS, OPTIONS);
  c->count = count;
  c->marker_count = marker_count;
  c->markers = (marker *)(c->items + count);
  for (int i = 0; i < count; i++) {
    lua_rawgeti(L, MEMBERS, i + 1);
    c->items[i].member = pop_string(L);
    lua_rawgeti(L, OPTIONAL, i + 1);
    c->items[i].is_optional = pop_flag(L);
  }
  for (int i = 0; i < marker_count; i++) {
    lua_rawgeti(L, MARKERS, i + 1);
    c->markers[i] = marker_of(L);
  }
  lua_getfield(L, OPTIONS, "decimal_mark");
  c->decimal_mark = *luaL_optstring(L, -1, "");
  lua_pop(L, 1);
  lua_getfield(L, OPTIONS, "has_semicolons");
  c->doubts_points = pop_flag(L);
  return 1;
}

/* columns:set_type(column, type) */
static int columns_set_type(lua_State *L) {
  columns *c = columns_check(L);
  column *item = &c->items[column_check(L, c, 2)];
  item->type = (type)luaL_checkoption(L, 3, NULL, TYPES);
  return 0;
}

/* ---- the survey ---- */

static marker *find_marker(const columns *c, sdml_field field) {
  for (marker *m = c->markers; m < c->markers + c->marker_count; m++) {
    if (m->text.size == field.size && memcmp(m->text.text, field.text, field.size) == 0) return m;
  }
  return NULL;
}

static void note_look(lua_State *L, column *item, sdml_field field, unsigned look) {
  /* Those looks are ordered by weight, so a new one must exceed all that the column has had. */
  unsigned notable =
      SDML_LOOK_THOUSANDS | SDML_LOOK_DECIMAL_COMMA | SDML_LOOK_MARKER | SDML_LOOK_TEXT;
  bool is_example = (look & notable) > (item->looks & notable);
  item->looks |= look;
  if (!is_example) return;
  size_t size = field.size < EXAMPLE_MAX ? field.size : EXAMPLE_MAX;
  *(char *)mempcpy(item->example, field.text, size) = '\0';
  item->example_line = lua_tointeger(L, LINE);
}

static bool fits(const column *item, sdml_field field, unsigned look) {
  if (item->type == TEXT || item->type == UNDECIDED) return true;
  if (item->type != NUMBERS) return sdml_boolean_of(field) != NULL;
  return look & (SDML_LOOK_INTEGER | SDML_LOOK_FRACTION | SDML_LOOK_THOUSANDS);
}

/* columns:survey(row) -> the first column whose field does not fit its type | nothing
** Notes what the fields look like. The row may lack its last fields. Empty fields and null markers
** fit any type. */
static int columns_survey(lua_State *L) {
  columns *c = columns_check(L);
  luaL_checktype(L, FIELDS, LUA_TTABLE);
  int width = (int)lua_rawlen(L, FIELDS);
  for (int i = 0; i < c->count && i < width; i++) {
    sdml_field field = field_at(L, i);
    if (field.size == 0 || find_marker(c, field)) continue;
    unsigned look = sdml_look_of(field, c->decimal_mark);
    note_look(L, &c->items[i], field, look);
    if (fits(&c->items[i], field, look)) continue;
    lua_pushinteger(L, i + 1);
    return 1;
  }
  return 0;
}

/* columns:looks(column) -> the set of the looks of its fields so far, an example, its line */
static int columns_looks(lua_State *L) {
  static const struct {
    sdml_look look;
    const char *name;
  } NAMES[] = {
      {SDML_LOOK_INTEGER, "integer"},
      {SDML_LOOK_FRACTION, "fraction"},
      {SDML_LOOK_THOUSANDS, "thousands"},
      {SDML_LOOK_ROUND_THOUSANDS, "round_thousands"},
      {SDML_LOOK_DECIMAL_COMMA, "decimal_comma"},
      {SDML_LOOK_TRUE_OR_FALSE, "true_or_false"},
      {SDML_LOOK_T, "t"},
      {SDML_LOOK_F, "f"},
      {SDML_LOOK_MARKER, "marker"},
      {SDML_LOOK_TEXT, "text"},
  };
  const columns *c = columns_check(L);
  const column *item = &c->items[column_check(L, c, 2)];
  lua_newtable(L);
  for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++) {
    if (!(item->looks & NAMES[i].look)) continue;
    lua_pushboolean(L, true);
    lua_setfield(L, -2, NAMES[i].name);
  }
  lua_pushstring(L, item->example);
  lua_pushinteger(L, item->example_line);
  return 3;
}

/* ---- converting ---- */

static bool is_quoted(lua_State *L, int i) {
  if (!lua_istable(L, QUOTED)) return false;
  lua_rawgeti(L, QUOTED, i + 1);
  return pop_flag(L);
}

/* Quotes matter only in a text column, since the marker cannot be data in any other. */
static bool is_null(lua_State *L, const columns *c, int i, sdml_field field) {
  bool is_text = c->items[i].type == TEXT || c->items[i].type == UNDECIDED;
  marker *m = find_marker(c, field);
  if (!m) return !is_text && field.size == 0;
  if (!is_quoted(L, i)) {
    m->has_bare = true;
    return !is_text || m->if_bare;
  }
  if (is_text && m->quoted_line == 0) m->quoted_line = lua_tointeger(L, LINE);
  return !is_text || m->if_quoted;
}

/* A null is true in Lua, so a missing boolean is no member. */
static bool is_left_out(const column *item, sdml_field field, bool is_null) {
  if (item->type == BOOLEANS) return is_null;
  return field.size == 0 && (item->is_optional || item->type == NULLABLE_BOOLEANS);
}

static char *put_text(char *p, sdml_field field) {
  *p++ = '"';
  p = (char *)sdml_escape_json((uint8_t *)p, (const uint8_t *)field.text, field.size);
  if (p) *p++ = '"';
  return p;
}

static char *put_number(lua_State *L, const columns *c, column *item, char *p, sdml_field field) {
  unsigned look;
  if (!(p = sdml_put_number(p, field, c->decimal_mark, &look))) return NULL;
  note_look(L, item, field, look);
  bool may_be_thousands = look & SDML_LOOK_THOUSANDS && !(item->looks & SDML_LOOK_FRACTION);
  return c->doubts_points && may_be_thousands ? NULL : p;
}

static char *put_undecided(lua_State *L, const columns *c, column *item, char *p,
                           sdml_field field) {
  if (field.size == 0) return put_text(p, field);
  unsigned look = sdml_look_of(field, c->decimal_mark);
  note_look(L, item, field, look);
  if (look & SDML_LOOK_TEXT) item->type = TEXT;
  return look & (SDML_LOOK_TEXT | SDML_LOOK_MARKER) ? put_text(p, field) : NULL;
}

/* Returns the end of the JSON, or NULL if the field does not fit its column's type. */
static char *put_value(lua_State *L, columns *c, int i, char *p, sdml_field field) {
  column *item = &c->items[i];
  if (item->type == TEXT) return put_text(p, field);
  if (item->type == NUMBERS) return put_number(L, c, item, p, field);
  if (item->type == UNDECIDED) return put_undecided(L, c, item, p, field);
  const char *word = sdml_boolean_of(field);
  return word ? mempcpy(p, word, strlen(word)) : NULL;
}

typedef struct output {
  char *start, *end; /* of the text so far */
  size_t room;
} output;

/* Makes room for a member and the punctuation around it. A large buffer is at `index`. */
static void reserve(lua_State *L, output *out, int index, size_t name_size, size_t field_size) {
  size_t used = (size_t)(out->end - out->start);
  size_t needed = used + name_size + SDML_ESCAPE_FACTOR * field_size + SDML_ESCAPE_SLACK + 8;
  if (needed <= out->room) return;
  out->room = needed + used;
  out->start = memcpy(lua_newuserdata(L, out->room), out->start, used);
  out->end = out->start + used;
  lua_replace(L, index);
}

static int push_misfit(lua_State *L, int i) {
  lua_pushnil(L);
  lua_pushinteger(L, i + 1);
  return 2;
}

/* columns:object(row) -> JSON | nil, the first column whose field does not fit */
static int columns_object(lua_State *L) {
  enum { BUFFER = AFTER_ROW };
  columns *c = columns_check(L);
  luaL_checktype(L, FIELDS, LUA_TTABLE);
  lua_settop(L, BUFFER);
  char small[SMALL];
  output out = {small, small + 1, SMALL};
  small[0] = '{';
  for (int i = 0; i < c->count; i++) {
    const column *item = &c->items[i];
    sdml_field field = field_at(L, i);
    bool is_missing = is_null(L, c, i, field);
    if (is_left_out(item, field, is_missing)) continue;
    reserve(L, &out, BUFFER, item->member.size, field.size);
    if (out.end > out.start + 1) *out.end++ = ',';
    out.end = mempcpy(out.end, item->member.text, item->member.size);
    out.end = is_missing ? mempcpy(out.end, "null", 4) : put_value(L, c, i, out.end, field);
    if (!out.end) return push_misfit(L, i);
  }
  *out.end++ = '}';
  lua_pushlstring(L, out.start, (size_t)(out.end - out.start));
  return 1;
}

/* columns:value(row, column) -> the JSON of one field | nil, that column if it does not fit */
static int columns_value(lua_State *L) {
  enum { COLUMN = AFTER_ROW, BUFFER };
  columns *c = columns_check(L);
  luaL_checktype(L, FIELDS, LUA_TTABLE);
  int i = column_check(L, c, COLUMN);
  lua_settop(L, BUFFER);
  sdml_field field = field_at(L, i);
  if (is_null(L, c, i, field)) {
    lua_pushliteral(L, "null");
    return 1;
  }
  char small[SMALL];
  output out = {small, small, SMALL};
  reserve(L, &out, BUFFER, 0, field.size);
  if (!(out.end = put_value(L, c, i, out.end, field))) return push_misfit(L, i);
  lua_pushlstring(L, out.start, (size_t)(out.end - out.start));
  return 1;
}

/* columns:kept_marker() -> the text of a marker that has occurred only in quotes and was kept as
** text, and its first line | nothing */
static int columns_kept_marker(lua_State *L) {
  const columns *c = columns_check(L);
  for (const marker *m = c->markers; m < c->markers + c->marker_count; m++) {
    if (m->quoted_line == 0 || m->if_quoted || m->has_bare) continue;
    lua_pushlstring(L, m->text.text, m->text.size);
    lua_pushinteger(L, m->quoted_line);
    return 2;
  }
  return 0;
}

void sdml_add_columns(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"set_type", columns_set_type},
      {"survey", columns_survey},
      {"looks", columns_looks},
      {"object", columns_object},
      {"value", columns_value},
      {"kept_marker", columns_kept_marker},
      {NULL, NULL},
  };
  static const luaL_Reg meta[] = {{NULL, NULL}};
  sdml_class(L, COLUMNS, methods, meta);
  lua_pop(L, 1);
  lua_pushcfunction(L, columns_new);
  lua_setfield(L, -2, "csv_columns");
}
