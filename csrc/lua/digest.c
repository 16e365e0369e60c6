/* core.digest: a hash over what records say, in their order, that goes on from call to call. For `sediment copy`. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/xxh.h"
#include "lua/local.h"
#include "lua_common/buffer.h"

enum { DIGITS = 16 };

static uint64_t add_number(uint64_t h, int64_t n) { return sdm_hash64_on(h, &n, sizeof n); }

/* Bytes behind their length, -1 for none: no two lists of fields are the same row of bytes. */
static inline uint64_t add_sized(uint64_t h, const void *bytes, int64_t size) {
  h = add_number(h, size);
  return size < 0 ? h : sdm_hash64_on(h, bytes, (size_t)size);
}

__attribute__((flatten)) static uint64_t add_buffered(uint64_t h, sdm_record r, bool with_times) {
  sdm_header header;
  const uint8_t *p = r.headers, *end = p + r.headers_size;
  if (with_times) h = add_number(h, r.timestamp);
  h = add_number(add_sized(add_sized(h, r.key, r.key_size), r.value, r.value_size), r.header_count);
  for (int32_t i = 0; i < r.header_count && (p = sdm_header_decode(p, end, &header)) != NULL; i++) {
    h = add_sized(add_sized(h, header.name, header.name_size), header.value, header.value_size);
  }
  return h;
}

static uint64_t add_bytes(lua_State *L, uint64_t h, int index) {
  size_t size = 0;
  const char *bytes = lua_type(L, index) == LUA_TSTRING ? lua_tolstring(L, index, &size) : NULL;
  return add_sized(h, bytes, bytes ? (int64_t)size : -1);
}

static uint64_t add_field(lua_State *L, uint64_t h, const char *name) {
  lua_getfield(L, -1, name);
  h = add_bytes(L, h, -1);
  lua_pop(L, 1);
  return h;
}

static uint64_t add_headers(lua_State *L, uint64_t h) {
  lua_getfield(L, -1, "headers");
  size_t count = lua_istable(L, -1) ? lua_rawlen(L, -1) : 0;
  h = add_number(h, (int64_t)count);
  for (size_t i = 1; i <= count; i++) {
    lua_rawgeti(L, -1, (int)i);
    luaL_checktype(L, -1, LUA_TTABLE);
    lua_rawgeti(L, -1, 1);
    lua_rawgeti(L, -2, 2);
    h = add_bytes(L, add_bytes(L, h, -2), -1);
    lua_pop(L, 3);
  }
  lua_pop(L, 1);
  return h;
}

static uint64_t add_record(lua_State *L, uint64_t h, bool with_times) {
  luaL_checktype(L, -1, LUA_TTABLE);
  if (with_times) {
    lua_getfield(L, -1, "timestamp");
    h = add_number(h, (int64_t)luaL_checknumber(L, -1));
    lua_pop(L, 1);
  }
  return add_headers(L, add_field(L, add_field(L, h, "key"), "value"));
}

static void write_digits(char *text, uint64_t h) {
  for (int i = DIGITS - 1; i >= 0; i--, h >>= 4) text[i] = "0123456789abcdef"[h & 15];
}

void sdml_ffi_digest(char *text, const char *key, int key_size, const char *value, int value_size,
                     int64_t timestamp) {
  sdm_record r = {.timestamp = timestamp, .headers = (const uint8_t *)""};
  r.key = key;
  r.key_size = key_size;
  r.value = value;
  r.value_size = value_size;
  write_digits(text, add_buffered(0, r, true));
}

/* core.record_digest(key, value, timestamp) -> as sdml_ffi_digest */
int sdml_record_digest(lua_State *L) {
  char text[DIGITS];
  size_t key_size, value_size;
  const char *key = lua_tolstring(L, 1, &key_size), *value = lua_tolstring(L, 2, &value_size);
  sdml_ffi_digest(text, key, key ? (int)key_size : -1, value, value ? (int)value_size : -1,
                  (int64_t)luaL_checknumber(L, 3));
  lua_pushlstring(L, text, DIGITS);
  return 1;
}

/* core.digest(before, {records} or a record buffer, with_times) -> 16 hex digits. `before` is what the records in front of them gave; "" : there are none */
int sdml_digest(lua_State *L) {
  char text[DIGITS];
  uint64_t h = strtoull(luaL_checkstring(L, 1), NULL, 16);
  bool with_times = lua_toboolean(L, 3) != 0;
  const sdml_buffer *buffer = lua_istable(L, 2) ? NULL : luaL_checkudata(L, 2, SDML_BUFFER);
  for (size_t i = 0; buffer && i < buffer->count; i++) h = add_buffered(h, sdml_buffer_at(buffer, i), with_times);
  size_t count = buffer ? 0 : lua_rawlen(L, 2);
  for (size_t i = 1; i <= count; i++) {
    lua_rawgeti(L, 2, (int)i);
    h = add_record(L, h, with_times);
    lua_pop(L, 1);
  }
  write_digits(text, h);
  lua_pushlstring(L, text, DIGITS);
  return 1;
}
