/* Values of one Lua state as bytes, for another one: what the messages between a program and its agents (agent.c) are made of. nil, booleans, numbers,
** strings, and tables of these. Both states are of one library, so numbers and sizes are as they lie in memory.
*/
#include <string.h>

#include "lua_kafka/sdkl.h"

enum { DEPTH_MAX = 16 };

/* ---- packing ---- */

static int put(sdm_buf *b, char tag, const void *bytes, size_t size) {
  int rc = sdm_buf_append(b, &tag, 1);
  return rc < 0 || size == 0 ? rc : sdm_buf_append(b, bytes, size);
}

static int put_number(lua_State *L, int index, sdm_buf *b) {
  if (sdml_isint(L, index)) {
    int64_t whole = sdml_toint(L, index);
    return put(b, 'i', &whole, sizeof whole);
  }
  lua_Number n = lua_tonumber(L, index);
  return put(b, 'n', &n, sizeof n);
}

static int put_string(lua_State *L, int index, sdm_buf *b) {
  size_t size;
  const char *text = lua_tolstring(L, index, &size);
  int rc = put(b, 's', &size, sizeof size);
  return rc < 0 ? rc : sdm_buf_append(b, text, size);
}

static int put_value(lua_State *L, int index, int depth, sdm_buf *b);

static int put_table(lua_State *L, int index, int depth, sdm_buf *b) {
  if (depth == 0 || !lua_checkstack(L, 4)) return sdm_fail(SDM_MISUSE, "a table nested more than %d deep", DEPTH_MAX);
  int rc = put(b, 't', NULL, 0);
  lua_pushnil(L);
  while (rc == 0 && lua_next(L, index)) {
    rc = put_value(L, lua_gettop(L) - 1, depth - 1, b);
    if (rc == 0) rc = put_value(L, lua_gettop(L), depth - 1, b);
    lua_pop(L, 1);
  }
  if (rc < 0) lua_pop(L, 1);
  return rc < 0 ? rc : put(b, 'e', NULL, 0);
}

static int put_value(lua_State *L, int index, int depth, sdm_buf *b) {
  switch (lua_type(L, index)) {
    case LUA_TNIL: case LUA_TNONE: return put(b, 'z', NULL, 0);
    case LUA_TBOOLEAN: return put(b, lua_toboolean(L, index) ? 'y' : 'f', NULL, 0);
    case LUA_TNUMBER: return put_number(L, index, b);
    case LUA_TSTRING: return put_string(L, index, b);
    case LUA_TTABLE: return put_table(L, index, depth, b);
    default: return sdm_fail(SDM_MISUSE, "bad argument (a %s, where only nil, booleans, numbers, strings and tables of these are supported)", luaL_typename(L, index));
  }
}

int sdkl_pack(lua_State *L, int first, int last, sdm_buf *b) {
  int rc = 0;
  for (int i = first; rc == 0 && i <= last; i++) rc = put_value(L, i, DEPTH_MAX, b);
  return rc;
}

/* ---- unpacking ---- */

typedef struct input {
  const uint8_t *at, *end;
} input;

static void take(input *in, void *out, size_t size) {
  memcpy(out, in->at, size);
  in->at += size;
}

static void push_value(lua_State *L, input *in);

static void push_table(lua_State *L, input *in) {
  luaL_checkstack(L, 4, "nested tables");
  for (lua_newtable(L); *in->at != 'e'; lua_rawset(L, -3)) {
    push_value(L, in);
    push_value(L, in);
  }
  in->at++;
}

static void push_string(lua_State *L, input *in) {
  size_t size;
  take(in, &size, sizeof size);
  lua_pushlstring(L, (const char *)in->at, size);
  in->at += size;
}

static void push_number(lua_State *L, input *in) {
  lua_Number n;
  take(in, &n, sizeof n);
  lua_pushnumber(L, n);
}

static void push_whole(lua_State *L, input *in) {
  int64_t n;
  take(in, &n, sizeof n);
  sdml_pushint(L, n);
}

static void push_value(lua_State *L, input *in) {
  switch (*in->at++) {
    case 'y': lua_pushboolean(L, 1); break;
    case 'f': lua_pushboolean(L, 0); break;
    case 'n': push_number(L, in); break;
    case 'i': push_whole(L, in); break;
    case 's': push_string(L, in); break;
    case 't': push_table(L, in); break;
    default: lua_pushnil(L);
  }
}

int sdkl_unpack(lua_State *L, const sdm_buf *b) {
  input in = { b->data, b->data + b->size };
  int count = 0;
  for (; in.at < in.end; count++) {
    luaL_checkstack(L, 4, "too many values");
    push_value(L, &in);
  }
  return count;
}
