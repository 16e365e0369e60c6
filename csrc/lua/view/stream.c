/* Streams the rows of an input's file through a view's function (job/view/stream.lua). The loop is
** in Lua, because a lookup can yield. One call stores the results of a row, and decodes the next.
*/
#include "lua/view/ledger.h"

enum { INPUT = 1, MEMO, RETURNED }; /* the arguments of `step` */

static const char *const OUTCOMES[] = {[CALLED] = "called",
                                       [STORED] = "stored",
                                       [SKIPPED] = "skipped",
                                       [ENDED] = "ended",
                                       [UNREADABLE] = "unreadable"};

/* Moves to the next row, and makes its key the stream's. Returns false with the outcome if there is
** none. The entry is valid until the next call of Lua. */
static bool find_next(lua_State *L, row_stream *s, sdm_table_entry *e) {
  sdm_table_file *f = sdml_map_readable(sdml_object_at(L, INPUT, SDML_MAP), false);
  do {
    sdm_table_seek seek = {.wanted = SDM_CURSOR_SLOTS};
    sdml_bytes last = sdml_bytes_of(&s->key);
    if (s->has_key) seek.start = (sdm_table_key){(const uint8_t *)last.data, last.size};
    int rc = f ? sdm_table_cursor_next(f, &s->cursor, &seek, e) : SDM_NOT_FOUND;
    if (rc != 1) {
      s->outcome = rc == 0 ? ENDED : UNREADABLE;
      return false;
    }
    join(L, &s->key, (sdml_bytes){(const char *)e->key, (size_t)e->key_size}, NONE);
    s->has_key = true;
  } while (e->value_size < 0);
  s->rows++;
  return true;
}

/* Leaves the row on the stack, or returns false. */
static bool decode(lua_State *L, ledger *l, sdml_bytes text) {
  bool has_fields = lua_istable(L, ROW_CLASS);
  if (has_fields) text = sdml_select_fields(L, l, text);
  if (!text.data || !sdml_decode_row(L, text)) return false;
  if (!has_fields) return true;
  lua_pushvalue(L, ROW_CLASS);
  lua_setmetatable(L, -2);
  return true;
}

/* Pushes the results of `step`. After a row that needs the decoder in Lua, the others of this call
** go there too, so that they are not decoded twice. */
static int push_row(lua_State *L, ledger *l, const sdm_table_entry *e) {
  row_stream *s = &l->stream;
  sdml_bytes text =
      sdml_copy_row(L, l, (sdml_bytes){(const char *)e->value, (size_t)e->value_size});
  s->decodes = s->decodes && decode(L, l, text);
  if (!s->decodes) lua_pushlstring(L, text.data, text.size);
  lua_pushlstring(L, sdml_bytes_of(&s->key).data, s->key.size);
  lua_pushboolean(L, s->decodes);
  return 3;
}

/* Returns whether the stream continues. */
static bool store_row(lua_State *L, ledger *l) {
  row_stream *s = &l->stream;
  sdml_ledger_finish(L, l, RETURNED);
  l->is_between_rows = true;
  sdml_map *memo = sdml_object_at(L, MEMO, SDML_MAP);
  int64_t bytes = sdml_store_visit(L, l, memo, s->has_unfinished_reader);
  if (bytes < 0) return false;
  s->bytes += bytes;
  s->outcome = STORED;
  return lua_toboolean(L, INPUT) && s->rows < s->rows_max && s->bytes < s->bytes_max;
}

/* step(the input's map or false to stop, the memo's or nil if the view is blank,
**      what the function has returned for the last row)
**   -> the next row or its text, its key, whether it is decoded | nothing */
int sdml_stream_step(lua_State *L) {
  ledger *l = lua_touserdata(L, OWN_LEDGER);
  row_stream *s = &l->stream;
  if (s->outcome == CALLED && !store_row(L, l)) return 0;
  l->is_between_rows = true;
  sdm_table_entry e;
  if (!find_next(L, s, &e)) return 0;
  s->outcome = e.deadline != 0 ? SKIPPED : CALLED;
  if (s->outcome == SKIPPED) return 0;
  int results = push_row(L, l, &e);
  sdml_ledger_begin(L, l, sdml_bytes_of(&s->key));
  return results;
}

/* ledger:seek(the key to start after, or nil) */
static int seek(lua_State *L) {
  row_stream *s = &self(L)->stream;
  s->has_key = !lua_isnoneornil(L, 2);
  join(L, &s->key, sdml_to_bytes(L, 2), NONE);
  s->cursor.seed = 0;
  return 0;
}

/* ledger:begin_steps(the most rows, the most bytes, whether the rows are JSON, whether the view has
** an unfinished reader) */
static int begin_steps(lua_State *L) {
  row_stream *s = &self(L)->stream;
  s->rows_max = luaL_checknumber(L, 2) < INT32_MAX ? (int64_t)lua_tonumber(L, 2) : INT32_MAX;
  s->bytes_max = luaL_checknumber(L, 3) < INT32_MAX ? (int64_t)lua_tonumber(L, 3) : INT32_MAX;
  s->decodes = lua_toboolean(L, 4);
  s->has_unfinished_reader = lua_toboolean(L, 5);
  s->rows = s->bytes = 0;
  s->outcome = STORED;
  return 0;
}

/* skip_row(the input's map) moves to the next row without decoding it, in place of any steps. */
static int skip_row(lua_State *L) {
  row_stream *s = &((ledger *)lua_touserdata(L, OWN_LEDGER))->stream;
  sdm_table_entry e;
  s->rows = s->bytes = 0;
  if (find_next(L, s, &e)) s->outcome = SKIPPED;
  return 0;
}

/* ledger:end_steps() -> the outcome, the rows, the bytes that they have added to the commit, and
** the last key or nil */
static int end_steps(lua_State *L) {
  const row_stream *s = &self(L)->stream;
  lua_pushstring(L, OUTCOMES[s->outcome]);
  sdml_pushint(L, s->rows);
  sdml_pushint(L, s->bytes);
  sdml_push_bytes(L, sdml_bytes_of(&s->key).data, s->has_key ? (int64_t)s->key.size : -1);
  return 4;
}

/* ledger:is_between_rows() -> whether the last step has ended a row, and not begun another */
static int is_between_rows(lua_State *L) {
  lua_pushboolean(L, self(L)->is_between_rows);
  return 1;
}

const luaL_Reg sdml_stream_closures[] = {{"skip_row", skip_row}, {0}};

const luaL_Reg sdml_stream_methods[] = {{"seek", seek},
                                        {"begin_steps", begin_steps},
                                        {"end_steps", end_steps},
                                        {"is_between_rows", is_between_rows},
                                        {0}};
