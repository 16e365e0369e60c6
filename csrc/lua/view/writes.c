#include "lua/view/writes.h"

#include "base/mem.h"
#include "base/xxh.h"
#include "lua/transaction/transaction.h"

const char SDML_WRITES[] = "sediment.view.writes";
_Atomic unsigned sdml_shortages;

enum { SLOTS_MIN = 16, SPARE_BYTES = 4096, FRAMING = 32 /* as in size_limits.lua */ };

void sdml_raise_shortage(lua_State *L) {
  sdml_shortages++;
  sdml_no_memory(L);
  __builtin_unreachable();
}

/* ---- items ---- */

static uint32_t hash_of(const sdml_items *t, sdml_bytes key) {
  return (uint32_t)sdm_hash64_on((uintptr_t)t, key.data, key.size);
}

static inline uint32_t *slot_of(const sdml_items *t, uint32_t hash, sdml_bytes key) {
  for (uint32_t at = hash;; at++) {
    uint32_t *slot = &t->slots[at & (t->slot_count - 1)];
    const sdml_item *i = *slot ? &t->list[*slot - 1] : NULL;
    if (!i || (i->hash == hash && sdml_same_bytes(sdml_item_key(t, i), key))) return slot;
  }
}

sdml_item *sdml_items_find(const sdml_items *t, sdml_bytes key) {
  uint32_t number = t->count > 0 ? *slot_of(t, hash_of(t, key), key) : 0;
  return number ? &t->list[number - 1] : NULL;
}

static void grow(lua_State *L, sdml_items *t) {
  uint32_t count = t->slot_count ? 4 * t->slot_count : SLOTS_MIN;
  sdml_item *list = sdm_realloc(t->list, count / 2 * sizeof *list);
  if (list) t->list = list;
  uint32_t *slots = list ? sdm_calloc(count, sizeof *slots) : NULL;
  if (!slots) sdml_raise_shortage(L);
  sdm_free(t->slots);
  t->slots = slots;
  t->slot_count = count;
  for (uint32_t n = 0; n < t->count; n++) *slot_of(t, list[n].hash, (sdml_bytes){0}) = n + 1;
}

sdml_item *sdml_items_add(lua_State *L, sdml_items *t, sdml_bytes key) {
  if (t->count == t->slot_count / 2) grow(L, t);
  uint32_t hash = hash_of(t, key), *slot = slot_of(t, hash, key);
  if (*slot) return &t->list[*slot - 1];
  t->list[t->count] = (sdml_item){t->bytes.size, key.size, .hash = hash};
  memcpy(sdml_extend(L, &t->bytes, key.size), key.data, key.size);
  *slot = ++t->count;
  return &t->list[*slot - 1];
}

void sdml_items_write(lua_State *L, sdml_items *t, sdml_item *i, size_t kept, sdml_bytes text) {
  if (kept + text.size > i->room) {
    char *moved = sdml_extend(L, &t->bytes, 2 * kept + text.size);
    if (kept > 0) memcpy(moved, t->bytes.data + i->value, kept);
    i->room = 2 * kept + text.size;
    i->value = t->bytes.size - i->room;
  }
  if (text.size > 0) memcpy(t->bytes.data + i->value + kept, text.data, text.size);
  i->value_size = kept + text.size;
  i->has_value = text.data != NULL;
  i->is_dropped = false;
}

void sdml_items_free(sdml_items *t) {
  sdm_free(t->list);
  sdm_free(t->slots);
  sdm_buf_free(&t->bytes);
  *t = (sdml_items){0};
}

void sdml_items_clear(sdml_items *t) {
  if (t->slot_count > SLOTS_MIN || t->bytes.size > SPARE_BYTES) sdml_items_free(t);
  if (t->count > 0) memset(t->slots, 0, SLOTS_MIN * sizeof *t->slots);
  t->bytes.size = t->count = 0;
}

/* ---- writes ---- */

void sdml_writes_set(lua_State *L, sdml_writes *w, sdml_bytes key, size_t prefix_size,
                     sdml_bytes text) {
  uint32_t count = w->changes.count;
  sdml_item *i = sdml_items_add(L, &w->changes, key);
  sdml_items_write(L, &w->changes, i, 0, text);
  if (prefix_size == 0 || w->changes.count == count) return;
  sdml_item *range = sdml_items_add(L, &w->ranges, (sdml_bytes){key.data, prefix_size});
  i->next = range->next;
  range->next = w->changes.count;
}

size_t sdml_writes_size(const sdml_writes *w) {
  return w->changes.bytes.size + (size_t)w->changes.count * FRAMING;
}

bool sdml_writes_get(const sdml_writes *w, sdm_table_file *f, sdml_bytes key, sdml_bytes *out) {
  const sdml_item *own = w ? sdml_items_find(&w->changes, key) : NULL;
  *out = own ? sdml_item_value(&w->changes, own) : (sdml_bytes){0};
  if (own) return true;
  sdm_table_entry e;
  int rc = f ? sdm_table_find(f, key.data, key.size, &e) : SDM_NOT_FOUND;
  if (rc == 1) *out = (sdml_bytes){(const char *)e.value, (size_t)e.value_size};
  return rc == 0 || (rc == 1 && e.deadline == 0);
}

/* ---- for Lua ---- */

static sdml_writes *self(lua_State *L) { return sdml_self(L, SDML_WRITES); }

static void push(lua_State *L, sdml_bytes b) {
  sdml_push_bytes(L, b.data, b.data ? (int64_t)b.size : -1);
}

/* core.view_read(writes or nil, source, key) -> value | nil
**   -> false if the source is not a current file, or the key has a deadline */
static int view_read(lua_State *L) {
  sdml_bytes key = sdml_check_bytes(L, 3), text;
  sdml_map *m = sdml_object_at(L, 2, SDML_MAP);
  const sdml_writes *w = sdml_object_at(L, 1, SDML_WRITES);
  if (!sdml_writes_get(w, sdml_map_readable(m, true), key, &text)) return sdml_false(L);
  bool pins = m && m->table && m->table->view;
  sdm_table_file *outer = pins ? sdml_map_pin(m, m->table->view) : NULL;
  push(L, text);
  if (pins) sdml_map_unpin(m, outer);
  return 1;
}

/* writes:set(key, text or nil [, the size of its range's prefix]) -> the bytes that it has added */
static int writes_set(lua_State *L) {
  sdml_writes *w = self(L);
  size_t before = sdml_writes_size(w);
  sdml_bytes key = sdml_check_bytes(L, 2);
  size_t prefix_size = (size_t)lua_tointeger(L, 4);
  luaL_argcheck(L, prefix_size <= key.size, 4, "longer than the key");
  sdml_writes_set(L, w, key, prefix_size, sdml_to_bytes(L, 3));
  sdml_pushint(L, sdml_writes_size(w) - before);
  return 1;
}

/* writes:suffixes(prefix) -> the rest of each key in that range */
static int writes_suffixes(lua_State *L) {
  const sdml_writes *w = self(L);
  sdml_bytes prefix = sdml_check_bytes(L, 2);
  lua_newtable(L);
  const sdml_item *i = sdml_items_find(&w->ranges, prefix);
  for (int n = 1; i && i->next; n++) {
    sdml_bytes key = sdml_item_key(&w->changes, i = &w->changes.list[i->next - 1]);
    lua_pushlstring(L, key.data + prefix.size, key.size - prefix.size);
    lua_rawseti(L, -2, n);
  }
  return 1;
}

/* writes:count_all() -> their number, with the dropped ones, in constant time */
static int writes_count_all(lua_State *L) {
  sdml_pushint(L, self(L)->changes.count);
  return 1;
}

/* writes:count() -> those that are not dropped, and how many of them add and remove a key */
static int writes_count(lua_State *L) {
  const sdml_items *t = &self(L)->changes;
  uint32_t count = t->count, added = 0, removed = 0;
  for (uint32_t n = 0; n < t->count; n++) {
    count -= t->list[n].is_dropped;
    added += t->list[n].has_value > t->list[n].had_value;
    removed += t->list[n].has_value < t->list[n].had_value;
  }
  sdml_pushint(L, count);
  sdml_pushint(L, added);
  sdml_pushint(L, removed);
  return 3;
}

/* writes:keys() -> a list of the same */
static int writes_keys(lua_State *L) {
  const sdml_items *t = &self(L)->changes;
  int length = 0;
  lua_newtable(L);
  for (uint32_t n = 0; n < t->count; n++) {
    if (t->list[n].is_dropped) continue;
    push(L, sdml_item_key(t, &t->list[n]));
    lua_rawseti(L, -2, ++length);
  }
  return 1;
}

static void compare(const sdml_items *t, sdml_item *i, sdml_bytes old) {
  i->is_dropped = sdml_same_bytes(old, sdml_item_value(t, i));
  i->had_value = old.data != NULL;
}

/* writes:compare(key, its committed text) */
static int writes_compare(lua_State *L) {
  sdml_item *i = sdml_items_find(&self(L)->changes, sdml_check_bytes(L, 2));
  if (i) compare(&self(L)->changes, i, sdml_to_bytes(L, 3));
  return 0;
}

/* Visits some writes after the first `done`. It returns nothing at their end, or the next `done`,
** and then the key and the text of a write that it leaves to Lua. */
static int visit(lua_State *L, bool sends) {
  enum { SLICE = 256 };
  sdml_items *t = &self(L)->changes;
  uint32_t done = (uint32_t)lua_tointeger(L, 2), end = done + SLICE;
  sdml_map *m = sdml_object_at(L, 3, SDML_MAP);
  const sdml_transaction *tx = sdml_object_at(L, 4, SDML_TRANSACTION);
  if (done >= t->count) return 0; /* A check of the file can be a system call. */
  sdm_table_file *f = sends ? NULL : sdml_map_readable(m, true);
  while (done < end) {
    if (done >= t->count) return 0;
    sdml_item *i = &t->list[done++];
    sdml_bytes key = sdml_item_key(t, i), text = sdml_item_value(t, i), old;
    if (i->is_dropped) continue;
    if (sends && sdml_ffi_transaction_put(tx, m, false, key.data, key.size, text.data, text.size)) {
      continue;
    }
    if (!sends && sdml_writes_get(NULL, f, key, &old)) {
      compare(t, i, old);
      continue;
    }
    sdml_pushint(L, done);
    push(L, key);
    push(L, text);
    return 3;
  }
  sdml_pushint(L, done);
  return 1;
}

/* writes:drop_unchanged(done, source), and writes:send(done, map, transaction's buffer) */
static int writes_drop_unchanged(lua_State *L) { return visit(L, false); }
static int writes_send(lua_State *L) { return visit(L, true); }

static int writes_clear(lua_State *L) {
  sdml_items_free(&self(L)->changes);
  sdml_items_free(&self(L)->ranges);
  return 0;
}

static int view_writes(lua_State *L) {
  sdml_new(L, sizeof(sdml_writes), SDML_WRITES, 0);
  return 1;
}

void sdml_add_writes(lua_State *L) {
  static const luaL_Reg functions[] = {{"view_writes", view_writes}, {"view_read", view_read}, {0}};
  static const luaL_Reg meta[] = {{"__gc", writes_clear}, {0}};
  static const luaL_Reg methods[] = {{"set", writes_set},
                                     {"suffixes", writes_suffixes},
                                     {"count", writes_count},
                                     {"count_all", writes_count_all},
                                     {"compare", writes_compare},
                                     {"send", writes_send},
                                     {"clear", writes_clear},
                                     {"keys", writes_keys},
                                     {"drop_unchanged", writes_drop_unchanged},
                                     {0}};
  sdml_functions(L, functions);
  sdml_class(L, SDML_WRITES, methods, meta);
  lua_pop(L, 1);
}
