#include "lua/run/graph.h"

#include "base/bytes.h"

typedef struct encoder {
  lua_State *L;
  int list, ids; /* stack indexes of the maps from number to table and back */
  int count;
  sdm_buf *out;
} encoder;

static int encode_value(encoder *e, int index) {
  if (!lua_istable(e->L, index)) return sdml_encode_scalar(e->L, index, e->out);
  uint8_t bytes[1 + SDM_VARLONG_MAX] = {SDM_SAVED_REFERENCE};
  const uint8_t *end =
      sdm_put_varlong(bytes + 1, sdml_table_id(e->L, index, e->list, e->ids, &e->count));
  return sdm_buf_append(e->out, bytes, (size_t)(end - bytes));
}

static int prepend_key(lua_State *L, int rc, int key) {
  char text[SDML_NUMBER_ROOM];
  if (lua_type(L, key) == LUA_TSTRING) return sdm_fail_within(rc, ".%.60s", lua_tostring(L, key));
  sdml_show_number(L, key, text);
  return sdm_fail_within(rc, "[%s]", text);
}

static int encode_table(encoder *e, int table) {
  lua_State *L = e->L;
  int key = table + 1, length = 0, rc = sdml_encode_table_type(L, table, e->out);
  if (rc < 0) return sdm_fail_within(rc, ": ");
  for (lua_rawgeti(L, table, 1); !lua_isnil(L, -1); lua_rawgeti(L, table, ++length + 1)) {
    rc = encode_value(e, table + 1);
    if (rc < 0) return sdm_fail_within(rc, "[%d]: ", length + 1);
    lua_pop(L, 1);
  }
  rc = sdm_saved_put(e->out, SDM_SAVED_END);
  for (; rc == 0 && lua_next(L, table); lua_settop(L, key)) {
    int64_t i;
    if (lua_type(L, key) == LUA_TNUMBER && sdml_whole(L, key, &i) && i >= 1 && i <= length)
      continue;
    rc = encode_value(e, key);
    if (rc == 0) rc = encode_value(e, key + 1);
    if (rc < 0) return prepend_key(L, sdm_fail_within(rc, ": "), key);
  }
  return rc < 0 ? rc : sdm_saved_put(e->out, SDM_SAVED_END);
}

/* A table is numbered after a table that refers to it, so one backward pass finds a path. */
static int prepend_path(encoder *e, int rc, int id) {
  enum { STEPS_MAX = 10 };
  lua_State *L = e->L;
  int child = e->ids + 1, parent = child + 1, key = child + 2, steps = 0;
  while (--id > 0 && steps < STEPS_MAX) {
    bool found = false;
    lua_settop(L, child);
    lua_rawgeti(L, e->list, id);
    for (lua_pushnil(L); !found && lua_next(L, parent); lua_settop(L, key)) {
      found = lua_rawequal(L, child, key) || lua_rawequal(L, child, key + 1);
    }
    if (!found) continue;
    prepend_key(L, rc, key);
    lua_remove(L, child);
    steps++;
  }
  return sdm_fail_within(rc, "%s", id > 0 ? "state.." : "state");
}

int sdml_graph_encode(lua_State *L, int list, sdm_buf *out) {
  luaL_checkstack(L, 12, "a checkpoint");
  lua_newtable(L);
  encoder e = {.L = L, .list = list, .ids = lua_gettop(L), .out = out};
  for (int i = 1, roots = (int)lua_rawlen(L, list); i <= roots; i++) {
    lua_rawgeti(L, list, i);
    luaL_checktype(L, -1, LUA_TTABLE);
    sdml_table_id(L, e.ids + 1, list, e.ids, &e.count);
    lua_pop(L, 1);
  }
  size_t start = out->size;
  int rc = sdm_buf_append(out, &(uint32_t){0}, sizeof(uint32_t));
  for (int id = 1; rc == 0 && id <= e.count; id++) {
    lua_rawgeti(L, list, id);
    rc = encode_table(&e, e.ids + 1);
    if (rc < 0) prepend_path(&e, rc, id);
    lua_settop(L, e.ids);
  }
  if (rc == 0) sdm_put32(out->data + start, (uint32_t)e.count);
  lua_pop(L, 1);
  return rc;
}

static const uint8_t *push_value(lua_State *L, int list, const uint8_t *p, const uint8_t *end) {
  int32_t id = 0;
  if (*p != SDM_SAVED_REFERENCE) return sdml_push_scalar(L, p, end);
  p = sdm_get_varint(p + 1, end, &id);
  lua_rawgeti(L, list, id);
  return p;
}

const uint8_t *sdml_graph_decode(lua_State *L, int list, const uint8_t *p, const uint8_t *end) {
  int count = (int)sdm_get32(p);
  for (int id = (int)lua_rawlen(L, list) + 1; id <= count; id++) {
    lua_newtable(L);
    lua_rawseti(L, list, id);
  }
  p += sizeof(uint32_t);
  for (int id = 1; id <= count; id++, p++) {
    lua_rawgeti(L, list, id);
    luaL_checktype(L, -1, LUA_TTABLE);
    sdml_restore_table_type(L, *p++);
    for (int i = 1; *p != SDM_SAVED_END; i++) {
      p = push_value(L, list, p, end);
      lua_rawseti(L, -2, i);
    }
    for (p++; *p != SDM_SAVED_END; lua_rawset(L, -3)) {
      p = push_value(L, list, p, end);
      p = push_value(L, list, p, end);
    }
    lua_pop(L, 1);
  }
  return p;
}
