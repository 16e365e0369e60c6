/* The hash is a sum over all entries, each multiplied by the weight of its table. That weight is a
** sum over the shortest paths to the table, so one breadth-first pass also handles cycles. */
#include "lua/run/fingerprint.h"

#include <string.h>

#include "base/bytes.h"
#include "base/xxh.h"
#include "lua/run/graph.h"

typedef struct walk {
  lua_State *L;
  int list, ids;        /* stack indexes of the maps from number to table and back */
  int count, level_end; /* the last table found, and the last one at the current depth */
  sdm_buf *weights;
} walk;

/* Drops the digits that depend on the order of a sum. Integers are unchanged. */
static double rounded(double x) {
  double size = x < 0 ? -x : x;
  if (size < 1e-9) return 0;
  if (size < 0x1p16) return (double)(float)x;
  if (size < 0x1p44) return (double)(int64_t)(x * 128 + (x < 0 ? -0.5 : 0.5)) / 128;
  return size > 0 ? x : 0x1p-99; /* NaN has many encodings. */
}

static uint64_t hash_word(uint64_t seed, uint64_t word) {
  uint8_t bytes[sizeof word];
  sdm_put64(bytes, word);
  return sdm_hash64_on(seed, bytes, sizeof bytes);
}

static uint64_t hash_value(lua_State *L, int index, uint64_t seed) {
  int type = lua_type(L, index);
  uint64_t word = (uint64_t)lua_toboolean(L, index);
  seed += (uint64_t)type;
  if (type == LUA_TSTRING) {
    size_t size;
    const char *text = lua_tolstring(L, index, &size);
    return sdm_hash64_on(seed, text, size);
  }
  if (type == LUA_TNUMBER) {
    double x = rounded(lua_tonumber(L, index));
    memcpy(&word, &x, sizeof word);
  }
  return hash_word(seed, word);
}

static uint64_t *weight_of(const walk *w, int id) {
  void *weights = w->weights->data;
  return (uint64_t *)weights + id - 1;
}

static int reach(walk *w, int index, uint64_t weight) {
  if (!lua_istable(w->L, index)) return 0;
  int known = w->count, id = sdml_table_id(w->L, index, w->list, w->ids, &w->count);
  if (id > known) return sdm_buf_append(w->weights, &weight, sizeof weight);
  if (id > w->level_end) *weight_of(w, id) += weight;
  return 0;
}

int sdml_fingerprint_of(lua_State *L, int root, sdm_buf *scratch, uint64_t *out) {
  int top = lua_gettop(L), table = top + 3, key = top + 4, value = top + 5;
  walk w = {.L = L, .list = top + 1, .ids = top + 2, .weights = scratch};
  uint64_t level_seed = 0;
  *out = 0;
  lua_newtable(L);
  lua_newtable(L);
  int rc = reach(&w, root, 1);
  for (int id = 1; rc == 0 && id <= w.count; id++) {
    if (id > w.level_end) {
      w.level_end = w.count;
      level_seed = hash_word(level_seed, 0);
    }
    uint64_t weight = *weight_of(&w, id);
    lua_rawgeti(L, w.list, id);
    for (lua_pushnil(L); rc == 0 && lua_next(L, table); lua_settop(L, key)) {
      uint64_t name = hash_value(L, key, level_seed), entry = hash_value(L, value, name);
      *out += weight * entry;
      rc = reach(&w, key, weight * (name | 1));
      if (rc == 0) rc = reach(&w, value, weight * (entry | 1));
    }
    lua_settop(L, w.ids);
  }
  lua_settop(L, top);
  return rc;
}
