/* The methods of a record buffer with which a mirror selects records and their codec. */
#include <string.h>

#include "format/codec.h"
#include "format/deadline.h"
#include "lua/bulk/bulk.h"

/* Appends to the list on top of the stack. */
static void append_index(lua_State *L, size_t index) {
  int length = (int)lua_rawlen(L, -1);
  sdml_pushint(L, index + 1);
  lua_rawseti(L, -2, length + 1);
}

/* Appends to the header value's list in the table on top of the stack. */
static void note_carrier(lua_State *L, const sdm_header *h, size_t index) {
  lua_pushlstring(L, h->value, (size_t)h->value_size);
  lua_pushvalue(L, -1);
  lua_rawget(L, -3);
  if (lua_isnil(L, -1)) {
    lua_pop(L, 1);
    lua_newtable(L);
  }
  append_index(L, index);
  lua_rawset(L, -3);
}

/* buffer:carriers(header name) -> {[value] = indexes of the records with that header} */
static int buffer_carriers(lua_State *L) {
  const sdml_buffer *b = luaL_checkudata(L, 1, SDML_BUFFER);
  size_t size;
  const char *name = luaL_checklstring(L, 2, &size);
  lua_newtable(L);
  for (size_t i = 0; i < b->count; i++) {
    sdm_record r = sdml_buffer_at(b, i);
    const uint8_t *p = r.headers;
    sdm_header h;
    for (int32_t n = 0; n < r.header_count; n++) {
      if (!(p = sdm_header_decode(p, r.headers + r.headers_size, &h))) break;
      bool is_named = (size_t)h.name_size == size && memcmp(h.name, name, size) == 0;
      if (is_named && h.value_size >= 0) note_carrier(L, &h, i);
    }
  }
  return 1;
}

/* buffer:endings(time) -> the indexes of tombstones, and of values that have expired by then */
static int buffer_endings(lua_State *L) {
  const sdml_buffer *b = luaL_checkudata(L, 1, SDML_BUFFER);
  int64_t now = (int64_t)luaL_checknumber(L, 2);
  lua_newtable(L);
  for (size_t i = 0; i < b->count; i++) {
    sdm_record r = sdml_buffer_at(b, i);
    int64_t deadline = sdm_record_deadline(&r);
    bool ends = r.value_size < 0 || (deadline != 0 && deadline <= now);
    if (ends && r.key_size >= 0) append_index(L, i);
  }
  return 1;
}

/* buffer:remove({[index] = true}) */
static int buffer_remove(lua_State *L) {
  sdml_buffer *b = luaL_checkudata(L, 1, SDML_BUFFER);
  luaL_checktype(L, 2, LUA_TTABLE);
  size_t kept = 0;
  for (size_t i = 0; i < b->count; i++, lua_pop(L, 1)) {
    lua_rawgeti(L, 2, (int)i + 1);
    if (!lua_toboolean(L, -1)) b->records[kept++] = b->records[i];
  }
  b->count = kept;
  return 0;
}

/* buffer:codec([name]) -> the name of its codec, or nil. Without one, it first takes the named
** codec, if that exists in this build. */
static int buffer_codec(lua_State *L) {
  sdml_buffer *b = luaL_checkudata(L, 1, SDML_BUFFER);
  const char *name = luaL_optstring(L, 2, "");
  for (sdm_codec c = SDM_CODEC_GZIP; b->codec == SDM_CODEC_NONE && c <= SDM_CODEC_ZSTD; c++) {
    if (sdm_codec_available(c) && strcmp(name, sdm_codec_name(c)) == 0) b->codec = c;
  }
  lua_pushstring(L, b->codec == SDM_CODEC_NONE ? NULL : sdm_codec_name(b->codec));
  return 1;
}

const luaL_Reg sdml_buffer_selection_methods[] = {{"carriers", buffer_carriers},
                                                  {"endings", buffer_endings},
                                                  {"remove", buffer_remove},
                                                  {"codec", buffer_codec},
                                                  {NULL, NULL}};
