/* Reads ranges of committed keys: the pages of job/view/pages.lua, and the values of a group. */
#include "lua/view/ledger.h"

enum { SOURCE = 1, PREFIX, AFTER, LIST, OTHER, LEDGER }; /* the arguments */

static bool has_prefix(sdm_table_key key, sdml_bytes prefix) {
  return key.size >= prefix.size && memcmp(key.bytes, prefix.data, prefix.size) == 0;
}

static bool is_omitted(lua_State *L, ledger *l, sdm_table_file *other, sdml_bytes rest) {
  sdm_table_entry found;
  if (!other) return false;
  if (l) return sdml_has_entry(L, l, other, rest);
  return sdm_table_find(other, rest.data, rest.size, &found) == 1 && !found.deadline;
}

/* core.view_scan(source, prefix, the key to start after or nil, list, other source, ledger)
**   -> the list's length, the last key unless the range has ended
**   | false if a file cannot be read directly
** It lists the rest of some keys, each with its value, or with false if that has a deadline. It
** omits those whose rest is a lasting key of the other source. With a ledger, that source is its
** memo, and it omits the entries of rows instead. Both can be nil. */
int sdml_view_scan(lua_State *L) {
  enum { KEYS = 100, BYTES = 64 << 10 };
  bool is_first_page = lua_isnil(L, AFTER);
  sdml_bytes prefix = sdml_check_bytes(L, PREFIX);
  sdml_bytes start = sdml_check_bytes(L, is_first_page ? PREFIX : AFTER);
  sdml_map *m = sdml_object_at(L, SOURCE, SDML_MAP), *other = sdml_object_at(L, OTHER, SDML_MAP);
  ledger *l = sdml_object_at(L, LEDGER, SDML_LEDGER);
  luaL_checktype(L, LIST, LUA_TTABLE);
  sdm_table_file *known = sdml_map_readable(other, true), *f = sdml_map_readable(m, true);
  if (!f) return sdml_false(L);
  sdm_table_seek seek = {{(const uint8_t *)start.data, start.size}, .wanted = 0};
  seek.flags = is_first_page ? SDM_SEEK_INCLUSIVE : 0;
  sdm_table_cursor cursor = {0};
  sdm_table_entry e;
  sdm_table_file *outer = sdml_map_pin(m, f);
  int rc = 0, length = 0;
  for (size_t n = 0, bytes = 0; n < KEYS && bytes < BYTES; n++, bytes += e.size) {
    if ((rc = sdm_table_cursor_next(f, &cursor, &seek, &e)) != 1) break;
    seek = (sdm_table_seek){sdm_table_key_of(&e), .wanted = 0};
    rc = has_prefix(seek.start, prefix);
    if (rc == 0) break;
    sdml_bytes rest = {(const char *)e.key + prefix.size, seek.start.size - prefix.size};
    if (e.value_size < 0 || is_omitted(L, l, known, rest)) continue;
    lua_pushlstring(L, rest.data, rest.size);
    lua_rawseti(L, LIST, ++length);
    if (e.deadline) lua_pushboolean(L, false);
    if (!e.deadline) sdml_push_bytes(L, e.value, e.value_size);
    lua_rawseti(L, LIST, ++length);
    if (known) known = sdml_map_readable(other, true); /* A finalizer may have run. */
  }
  sdml_pushint(L, length);
  sdml_push_bytes(L, seek.start.bytes, rc == 1 ? (int64_t)seek.start.size : -1);
  sdml_map_unpin(m, outer);
  return rc < 0 ? sdml_false(L) : 2;
}

/* ledger:join_members(the memo's source, prefix, size) -> the range's values as a JSON array
**   -> nothing if it has uncommitted writes or a value of that size, or the file is not current */
int sdml_join_members(lua_State *L) {
  ledger *l = self(L);
  sdml_bytes prefix = sdml_check_bytes(L, 3);
  lua_Integer large = luaL_checkinteger(L, 4);
  sdm_table_file *f = sdml_map_readable(sdml_object_at(L, 2, SDML_MAP), true);
  if (!f || sdml_items_find(&l->memo->ranges, prefix)) return 0;

  sdm_table_seek seek = {{(const uint8_t *)prefix.data, prefix.size}, .flags = SDM_SEEK_INCLUSIVE};
  sdm_table_cursor cursor = {0};
  sdm_table_entry e;
  int rc;
  join(L, &l->encoded, TEXT("["), NONE);
  while ((rc = sdm_table_cursor_next(f, &cursor, &seek, &e)) == 1) {
    seek = (sdm_table_seek){sdm_table_key_of(&e), .wanted = 0};
    if (!has_prefix(seek.start, prefix)) break;
    if (e.value_size < 0) continue;
    if (e.deadline != 0 || e.value_size >= large) return 0;
    if (l->encoded.size > 1) sdml_put(L, &l->encoded, TEXT(","));
    sdml_put(L, &l->encoded, (sdml_bytes){(const char *)e.value, (size_t)e.value_size});
  }
  if (rc < 0) return 0;
  sdml_put(L, &l->encoded, TEXT("]"));
  lua_pushlstring(L, sdml_bytes_of(&l->encoded).data, l->encoded.size);
  return 1;
}
