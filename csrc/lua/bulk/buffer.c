/* The methods of a record buffer. Most take a span: the indexes of the first and last record. */
#include "base/mem.h"
#include "lua/bulk/bulk.h"
#include "os/signals.h"

/* core.buffer() */
static int buffer_new(lua_State *L) {
  sdml_new(L, sizeof(sdml_buffer), SDML_BUFFER, 0);
  return 1;
}

static int buffer_gc(lua_State *L) {
  sdml_buffer *b = luaL_checkudata(L, 1, SDML_BUFFER);
  sdm_free(b->records);
  sdm_buf_free(&b->bytes);
  *b = (sdml_buffer){.object = b->object};
  return 0;
}

static int buffer_clear(lua_State *L) {
  sdml_buffer *b = luaL_checkudata(L, 1, SDML_BUFFER);
  b->count = b->bytes.size = 0;
  b->codec = SDM_CODEC_NONE;
  return 0;
}

static int buffer_length(lua_State *L) {
  sdml_buffer *b = luaL_checkudata(L, 1, SDML_BUFFER);
  sdml_pushint(L, b->count);
  return 1;
}

/* buffer:add(offset, key, value, timestamp, headers) */
static int buffer_add(lua_State *L) {
  enum { HEADERS = 6 };
  sdml_buffer *b = luaL_checkudata(L, 1, SDML_BUFFER);
  sdm_record r = {.offset = luaL_checkinteger(L, 2), .timestamp = luaL_checkinteger(L, 5)};
  r.key = sdml_bytes_at(L, 3, &r.key_size);
  r.value = sdml_bytes_at(L, 4, &r.value_size);
  int rc = sdml_buffer_add(b, &r),
      count = lua_istable(L, HEADERS) ? (int)lua_rawlen(L, HEADERS) : 0;
  for (int i = 1; rc == 0 && i <= count; i++, lua_settop(L, HEADERS)) {
    sdm_header h;
    lua_rawgeti(L, HEADERS, i);
    luaL_checktype(L, -1, LUA_TTABLE);
    lua_rawgeti(L, -1, 1);
    lua_rawgeti(L, -2, 2);
    h.name = sdml_bytes_at(L, -2, &h.name_size);
    h.value = sdml_bytes_at(L, -1, &h.value_size);
    rc = sdml_buffer_add_header(b, &h);
  }
  return rc < 0 ? sdml_fail(L, rc) : 0;
}

/* buffer:extend(other, header name, header value, timestamp for 0) adds the other's records, each
** with that header unless its value is nil. Returns true | nil, message, code. */
static int buffer_extend(lua_State *L) {
  sdml_buffer *b = luaL_checkudata(L, 1, SDML_BUFFER);
  const sdml_buffer *other = luaL_checkudata(L, 2, SDML_BUFFER);
  luaL_argcheck(L, b != other, 2, "another buffer expected");
  sdm_header h;
  h.name = sdml_bytes_at(L, 3, &h.name_size);
  h.value = sdml_bytes_at(L, 4, &h.value_size);
  int64_t zero = luaL_checkinteger(L, 5);
  sdml_buffer_note_codec(b, other->codec);
  for (size_t i = 0; i < other->count; i++) {
    sdm_record r = sdml_buffer_at(other, i);
    if (r.timestamp == 0) r.timestamp = zero;
    int rc = sdml_buffer_add(b, &r);
    if (rc == 0 && h.value) rc = sdml_buffer_add_header(b, &h);
    if (rc < 0) return sdml_fail(L, rc);
  }
  lua_pushboolean(L, 1);
  return 1;
}

static sdm_record record_check(lua_State *L) {
  sdml_buffer *b = luaL_checkudata(L, 1, SDML_BUFFER);
  size_t index = (size_t)luaL_checkinteger(L, 2) - 1;
  luaL_argcheck(L, index < b->count, 2, "no such record");
  return sdml_buffer_at(b, index);
}

/* buffer:offset(index) */
static int buffer_offset(lua_State *L) {
  sdml_pushint(L, record_check(L).offset);
  return 1;
}

/* buffer:record(index [, topic, partition]) -> a table as consumer:poll returns it */
static int buffer_record(lua_State *L) {
  sdm_record r = record_check(L);
  lua_settop(L, 4);
  sdml_push_polled(L, sdml_push_field_names(L), &r);
  return 1;
}

/* buffer:list(list, topic, partition) appends the table of each record to the list */
static int buffer_list(lua_State *L) {
  sdml_buffer *b = luaL_checkudata(L, 1, SDML_BUFFER);
  luaL_checktype(L, 2, LUA_TTABLE);
  lua_settop(L, 4);
  int names = sdml_push_field_names(L), length = (int)lua_rawlen(L, 2);
  for (size_t i = 0; i < b->count; i++) {
    sdm_record r = sdml_buffer_at(b, i);
    sdml_push_polled(L, names, &r);
    lua_rawseti(L, 2, ++length);
  }
  return 0;
}

/* buffer:measure(first, last) -> bytes of keys and values, the oldest timestamp or -1 */
static int buffer_measure(lua_State *L) {
  sdml_span s = sdml_span_check(L, 1);
  size_t bytes = 0;
  int64_t oldest = -1;
  for (size_t i = s.start; i < s.end; i++) {
    const sdml_buffered *e = &s.buffer->records[i];
    bytes += sdml_length(e->key_size) + sdml_length(e->value_size);
    if (e->timestamp >= 0 && (oldest < 0 || e->timestamp < oldest)) oldest = e->timestamp;
  }
  sdml_pushint(L, bytes);
  sdml_pushint(L, oldest);
  return 2;
}

/* buffer:size(first, last) -> bytes, as topic/record_size.lua counts them */
static int buffer_size(lua_State *L) {
  sdml_span s = sdml_span_check(L, 1);
  int64_t bytes = 0;
  for (size_t i = s.start; i < s.end; i++) {
    sdm_record r = sdml_buffer_at(s.buffer, i);
    bytes += sdml_record_size(&r);
  }
  sdml_pushint(L, bytes);
  return 1;
}

/* buffer:copy(first, last, other) adds those records to the other buffer, or none.
** Returns true | nil, message, code. */
static int buffer_copy(lua_State *L) {
  sdml_span s = sdml_span_check(L, 1);
  sdml_buffer *other = luaL_checkudata(L, 4, SDML_BUFFER);
  luaL_argcheck(L, other != s.buffer, 4, "another buffer expected");
  size_t count = other->count, size = other->bytes.size;
  int rc = 0;
  for (size_t i = s.start; rc == 0 && i < s.end; i++) {
    sdm_record r = sdml_buffer_at(s.buffer, i);
    rc = sdml_buffer_add(other, &r);
  }
  if (rc < 0) {
    other->count = count;
    other->bytes.size = size;
  }
  return sdml_done(L, rc);
}

/* buffer:fit(first, last, bytes) -> the last record that fits into that size; at least `first` */
static int buffer_fit(lua_State *L) {
  sdml_span s = sdml_span_check(L, 1);
  int64_t room = (int64_t)luaL_checknumber(L, 4);
  size_t i = s.start;
  for (; i < s.end; i++) {
    sdm_record r = sdml_buffer_at(s.buffer, i);
    room -= sdml_record_size(&r);
    if (room < 0 && i > s.start) break;
  }
  sdml_pushint(L, i);
  return 1;
}

/* buffer:append(first, last, local topic, partition, with its codec) -> as topic:append_batch */
static int buffer_append(lua_State *L) {
  sdml_span s = sdml_span_check(L, 1);
  sdml_topic *t = sdml_topic_check(L, 4);
  int32_t partition = (int32_t)luaL_checkinteger(L, 5);
  sdm_codec codec = lua_toboolean(L, 6) ? s.buffer->codec : SDM_CODEC_NONE;
  int64_t first, last;
  sdm_record *records = sdm_malloc((s.end - s.start) * sizeof *records);
  if (!records) return sdml_fail(L, sdm_no_memory());
  for (size_t i = s.start; i < s.end; i++) records[i - s.start] = sdml_buffer_at(s.buffer, i);
  int rc = sdm_topic_append_batch(t->topic, records, s.end - s.start, partition, codec, 0,
                                  sdml_last_now(t->store), &first, &last, &partition);
  sdm_free(records);
  if (rc < 0) return sdml_fail(L, rc);
  sdml_pushint(L, first);
  sdml_pushint(L, last);
  return 2;
}

/* The arguments of buffer:call. The protected part gets the span in place of the buffer. */
enum { SPAN = 1, HANDLER = 4, FUNCTION, STATE, TOPIC, PARTITION };

static int call_each(lua_State *L) {
  sdml_span *s = lua_touserdata(L, SPAN);
  int names = sdml_push_field_names(L);
  for (; s->start < s->end && !sdm_caught_signal(); s->start++) {
    sdm_record r = sdml_buffer_at(s->buffer, s->start);
    lua_pushvalue(L, FUNCTION);
    sdml_push_polled(L, names, &r);
    lua_pushvalue(L, STATE);
    lua_call(L, 2, 0);
  }
  return 0;
}

/* buffer:call(first, last, message handler, f, state, topic, partition) calls f(record, state)
** until a signal is caught. Returns the index of the first unhandled record, and f's error. */
static int buffer_call(lua_State *L) {
  sdml_span s = sdml_span_check(L, 1);
  lua_settop(L, PARTITION);
  lua_pushcfunction(L, call_each);
  lua_pushlightuserdata(L, &s);
  for (int i = SPAN + 1; i <= PARTITION; i++) lua_pushvalue(L, i);
  lua_pcall(L, PARTITION, 1, HANDLER);
  sdml_pushint(L, s.start + 1);
  lua_insert(L, -2);
  return 2;
}

void sdml_add_buffer(lua_State *L) {
  static const luaL_Reg methods[] = {{"clear", buffer_clear},     {"free", buffer_gc},
                                     {"add", buffer_add},         {"extend", buffer_extend},
                                     {"offset", buffer_offset},   {"record", buffer_record},
                                     {"measure", buffer_measure}, {"fit", buffer_fit},
                                     {"append", buffer_append},   {"call", buffer_call},
                                     {"list", buffer_list},       {"size", buffer_size},
                                     {"copy", buffer_copy},       {NULL, NULL}};
  static const luaL_Reg meta[] = {{"__gc", buffer_gc}, {"__len", buffer_length}, {NULL, NULL}};
  sdml_class(L, SDML_BUFFER, methods, meta);
  sdml_functions(L, sdml_buffer_selection_methods);
  lua_pop(L, 1);
  lua_pushcfunction(L, buffer_new);
  lua_setfield(L, -2, "buffer");
}
