#include "lua_common/buffer.h"

#include "base/bytes.h"
#include "base/mem.h"

static uint8_t *put(uint8_t *out, const void *bytes, int32_t size) {
  return size > 0 ? mempcpy(out, bytes, (size_t)size) : out;
}

int sdml_buffer_add(sdml_buffer *b, const sdm_record *r) {
  size_t size = sdml_length(r->key_size) + sdml_length(r->value_size) + (size_t)r->headers_size;
  if (b->count == b->capacity) {
    sdml_buffered *grown = sdm_grown(b->records, b->count, &b->capacity, sizeof *grown);
    if (!grown) return sdm_no_memory();
    b->records = grown;
  }
  if (b->bytes.capacity - b->bytes.size <= size && sdm_buf_reserve(&b->bytes, size + 1) < 0) {
    return SDM_NO_MEMORY;
  }
  b->records[b->count++] =
      (sdml_buffered){r->offset,     r->timestamp,    b->bytes.size,  r->key_size,
                      r->value_size, r->header_count, r->headers_size};
  uint8_t *out = put(b->bytes.data + b->bytes.size, r->key, r->key_size);
  put(put(out, r->value, r->value_size), r->headers, r->headers_size);
  b->bytes.size += size;
  return 0;
}

int sdml_buffer_add_header(sdml_buffer *b, const sdm_header *h) {
  size_t size = sdml_length(h->name_size) + sdml_length(h->value_size);
  int rc = sdm_buf_reserve(&b->bytes, size + 2 * SDM_VARINT_MAX);
  if (rc < 0) return rc;
  uint8_t *start = b->bytes.data + b->bytes.size;
  uint8_t *end = put(sdm_put_varlong(start, h->name_size), h->name, h->name_size);
  end = put(sdm_put_varlong(end, h->value_size), h->value, h->value_size);
  b->bytes.size += (size_t)(end - start);
  b->records[b->count - 1].header_count++;
  b->records[b->count - 1].headers_size += (int32_t)(end - start);
  return 0;
}

enum { TOPIC, PARTITION, OFFSET, TIMESTAMP, KEY, VALUE, FIELDS };

int sdml_push_field_names(lua_State *L) {
  static const char *const NAMES[] = {"topic", "partition", "offset", "timestamp", "key", "value"};
  luaL_checkstack(L, FIELDS + LUA_MINSTACK, "records");
  for (int i = 0; i < FIELDS; i++) lua_pushstring(L, NAMES[i]);
  return lua_gettop(L) - FIELDS + 1;
}

static inline void set_bytes(lua_State *L, int name, const void *bytes, int32_t size) {
  if (size < 0) return;
  lua_pushvalue(L, name);
  lua_pushlstring(L, bytes, (size_t)size);
  lua_rawset(L, -3);
}

static inline void set_integer(lua_State *L, int name, int64_t value) {
  lua_pushvalue(L, name);
  sdml_pushint(L, value);
  lua_rawset(L, -3);
}

static inline void set_copy(lua_State *L, int name, int value) {
  lua_pushvalue(L, name);
  lua_pushvalue(L, value);
  lua_rawset(L, -3);
}

void sdml_push_record_table(lua_State *L, int names, const sdm_record *r) {
  lua_createtable(L, 0, FIELDS + 1);
  set_bytes(L, names + VALUE, r->value, r->value_size);
  set_bytes(L, names + KEY, r->key, r->key_size);
  set_integer(L, names + OFFSET, r->offset);
  set_integer(L, names + TIMESTAMP, r->timestamp);
  set_copy(L, names + TOPIC, names - 2);
  set_copy(L, names + PARTITION, names - 1);
}
