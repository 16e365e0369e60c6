/* A shared table's file as of one moment, for change feeds (table/shared/changes/cursor.lua).
**
** The heap is the list of the file's changes, and a key keeps its slot. So a file that is kept
** mapped tells which keys existed at that moment, also after it was replaced. A method returns
** false if the file is corrupt.
*/
#include <string.h>

#include "lua/table/map.h"
#include "store/topic.h"
#include "table/span.h"

static const char PIN[] = "sediment.pin";

typedef struct pin {
  sdml_object object;
  sdm_store *store;     /* owns the file's table of functions */
  sdm_table_file *file; /* NULL once it is closed */
  bool is_pushing;      /* a finalizer that runs meanwhile must not unmap the bytes */
  bool is_expiring;
  bool is_abridged;          /* the heap lacks some of the changes that follow */
  bool is_blurred;           /* table/span.h */
  uint64_t sequence, copied; /* of the file's state */
  uint64_t end; /* of the heap; the records from the positions below on come after it */
  sdm_table_partition partitions[];
} pin;

static pin *check_pin(lua_State *L) {
  pin *p = sdml_self(L, PIN);
  if (!p->file) sdml_use_after_close(L, "table");
  return p;
}

/* Leaves out a change that is committed but whose slot or partition is not stored yet. */
static uint64_t visible_end(const sdm_table_file *f, const sdm_table_state *s) {
  if (s->slot_index == SDM_TABLE_NONE) return sdm_table_published_end(s);
  bool is_stored = atomic_load(&f->slots[s->slot_index]) == s->slot &&
                   (s->partition_index == SDM_TABLE_NONE ||
                    f->page->partitions[s->partition_index].checksum == s->partition.checksum);
  return is_stored ? s->heap_used : s->slot % SDM_TABLE_SIZE_MAX - 1;
}

static bool is_same_moment(const pin *p, const sdm_table_state *s) {
  return sdm_table_published_sequence(s) == p->sequence && visible_end(p->file, s) == p->end;
}

/* Returns 1 if writers never paused, so that the positions may be later than the end. */
static int capture(pin *p) {
  enum { TRIES = 8 };
  sdm_table_file *f = p->file;
  sdm_table_state before, after;
  for (int try = 0; try < TRIES; try++) {
    int rc = sdm_table_published_state(f, &before);
    if (rc != 0) return rc;
    p->sequence = sdm_table_published_sequence(&before);
    p->is_blurred = before.is_blurred;
    p->copied = before.copied;
    p->is_abridged = before.span.is_inherited;
    p->end = visible_end(f, &before);
    for (uint32_t i = 0; rc == 0 && i < f->header.partitions; i++) {
      rc = sdm_table_published_partition(f, i, &p->partitions[i]);
    }
    if (rc == 0) rc = sdm_table_published_state(f, &after);
    if (rc != 0) return rc;
    p->is_expiring = before.expiring || after.expiring;
    if (is_same_moment(p, &after)) return 0;
  }
  return 1;
}

static int pin_close(lua_State *L) {
  pin *p = sdml_self(L, PIN);
  if (p->is_pushing) return 0;
  sdm_table_file_unref(p->file);
  if (p->store) sdm_store_unref(p->store);
  p->file = NULL;
  p->store = NULL;
  return 0;
}

static int pin_gc(lua_State *L) {
  ((pin *)sdml_self(L, PIN))->is_pushing = false;
  return pin_close(L);
}

static pin *new_pin(lua_State *L, const sdm_table_file *f) {
  return sdml_new(L, sizeof(pin) + f->header.partitions * sizeof(sdm_table_partition), PIN, 0);
}

/* Completes the pin on top of the stack, and returns as map:pin does. */
static int fill(lua_State *L, pin *p, sdm_store *store, sdm_table_file *f) {
  p->store = sdm_store_ref(store);
  p->file = sdm_table_file_ref(f);
  int rc = capture(p);
  if (rc < 0) return sdml_false(L);
  sdml_pushint(L, p->end);
  sdml_pushint(L, f->header.partitions);
  sdml_pushint(L, f->header.build);
  lua_pushboolean(L, p->is_expiring);
  lua_pushboolean(L, rc == 1);
  lua_pushboolean(L, p->is_abridged);
  lua_pushboolean(L, p->is_blurred);
  return 8;
}

/* map:pin() -> pin, heap end, partitions, build, whether keys are expiring, is_skewed,
** is_abridged, is_blurred | false */
static int map_pin(lua_State *L) {
  sdm_table_file *f = sdm_table_view(sdml_map_check(L, 1)->table);
  if (!f || f->corrupt) return sdml_false(L);
  uint32_t partitions = f->header.partitions;
  pin *p = new_pin(L, f); /* A finalizer may use the table meanwhile. */
  sdm_table *t = sdml_map_check(L, 1)->table;
  if (t->view->header.partitions > partitions) return sdml_false(L);
  return fill(L, p, t->store, t->view);
}

/* pin:again() -> the same for the present state of this pin's file */
static int pin_again(lua_State *L) {
  pin *p = new_pin(L, check_pin(L)->file), *old = check_pin(L);
  return fill(L, p, old->store, old->file);
}

/* pin:compare(map) -> whether the map still reads this file, whether the file is unchanged */
static int pin_compare(lua_State *L) {
  pin *p = check_pin(L);
  sdm_table_state s;
  lua_pushboolean(L, sdm_table_view(sdml_map_check(L, 2)->table) == p->file && !p->file->corrupt);
  bool is_readable = sdm_table_published_state(p->file, &s) == 0;
  lua_pushboolean(L, is_readable && is_same_moment(p, &s));
  return 2;
}

/* pin:partition(index) -> position, checked, log start, purge floor, read time, key removals |
** nothing */
static int pin_partition(lua_State *L) {
  pin *p = check_pin(L);
  uint64_t index = (uint64_t)sdml_int(L, 2, 2, "partition");
  if (index >= p->file->header.partitions || p->partitions[index].start < 0) return 0;
  sdml_pushint(L, p->partitions[index].position);
  sdml_pushint(L, p->partitions[index].checked);
  sdml_pushint(L, p->partitions[index].start);
  sdml_pushint(L, p->partitions[index].purge_floor);
  sdml_pushint(L, p->partitions[index].verified);
  sdml_pushint(L, p->partitions[index].removals);
  return 6;
}

static void push_bytes(lua_State *L, pin *p, const uint8_t *bytes, int32_t size) {
  p->is_pushing = true;
  sdml_push_bytes(L, bytes, size);
  p->is_pushing = false;
}

/* Pushes the value, offset, partition, whether the entry is older than the pin and extended, its
** timestamp and its deadline. */
static int push_entry(lua_State *L, pin *p, const sdm_table_entry *e) {
  push_bytes(L, p, e->value, e->value_size);
  sdml_pushint(L, e->offset);
  sdml_pushint(L, e->partition);
  lua_pushboolean(L, e->position < p->end);
  lua_pushboolean(L, e->is_extended);
  sdml_pushint(L, e->timestamp);
  sdml_push_deadline(L, e->deadline);
  return 7;
}

/* pin:next(from, prefix, newest) -> the next `from` [, key, as push_entry, the deadline of the
** linked entry, is_in_span] | nil at the end. It lists the changes up to the pin, or with `newest`
** the present entry of each key, without following its link. Without a key, it has skipped enough
** entries for one call. */
static int pin_next(lua_State *L) {
  enum { SKIPS_MAX = 256 };
  size_t size;
  const char *prefix = luaL_checklstring(L, 3, &size);
  uint64_t at = (uint64_t)sdml_int(L, 2, 2, "from");
  bool newest = lua_toboolean(L, 4);
  pin *p = check_pin(L);
  sdm_table_state s = {.heap_used = p->end};
  if (newest && sdm_table_published_state(p->file, &s) != 0) return sdml_false(L);
  uint64_t end = sdm_table_published_end(&s);
  if (at >= end) return 0;
  for (int i = 0; i < SKIPS_MAX && at < end; i++) {
    sdm_table_entry e;
    if (sdm_table_entry_at(p->file, at, &e) != 0) return sdml_false(L);
    at += e.size;
    if (e.partition == SDM_TABLE_GAP) continue;
    if ((size_t)e.key_size < size || memcmp(e.key, prefix, size) != 0) continue;
    int rc = newest ? sdm_table_is_published(p->file, &e) : 1;
    if (rc < 0) return sdml_false(L);
    if (rc == 0) continue;
    sdm_table_entry linked = {0};
    bool has_link = !newest && e.previous != SDM_TABLE_NONE;
    if (has_link && sdm_table_entry_at(p->file, e.previous, &linked) != 0) return sdml_false(L);
    sdml_pushint(L, at);
    push_bytes(L, p, e.key, e.key_size);
    int count = push_entry(L, p, &e);
    sdml_push_deadline(L, linked.deadline);
    lua_pushboolean(L, e.is_in_span);
    return count + 4;
  }
  sdml_pushint(L, at);
  return 1;
}

/* pin:find(key [, steps]) -> the file's present entry, or an earlier one, as push_entry | nil
**   -> false if a build or rewrite may have dropped that earlier entry */
static int pin_find(lua_State *L) {
  size_t size;
  const char *key = luaL_checklstring(L, 2, &size);
  pin *p = check_pin(L);
  sdm_table_entry e;
  int rc = sdm_table_lookup(p->file, key, size, &e);
  for (lua_Integer steps = lua_tointeger(L, 3); rc == 1 && steps > 0; steps--) {
    if (e.previous == SDM_TABLE_NONE && e.position < p->copied) return sdml_false(L);
    rc = e.previous != SDM_TABLE_NONE && sdm_table_entry_at(p->file, e.previous, &e) == 0;
  }
  return rc == 1 ? push_entry(L, p, &e) : rc == 0 ? 0 : sdml_false(L);
}

/* pin:entry(key) -> as map:entry did at the pin's moment */
static int pin_entry(lua_State *L) {
  size_t size;
  const char *key = luaL_checklstring(L, 2, &size);
  pin *p = check_pin(L);
  sdm_table_entry e;
  int rc = sdm_table_find_before(p->file, p->end, key, size, &e);
  if (rc != 1) return rc == 0 ? 0 : sdml_false(L);
  push_bytes(L, p, e.value, e.value_size);
  sdml_pushint(L, e.offset);
  sdml_pushint(L, e.timestamp);
  sdml_pushint(L, e.partition);
  sdml_push_deadline(L, e.deadline);
  return 5;
}

void sdml_open_pin(lua_State *L) {
  static const luaL_Reg of_map[] = {{"pin", map_pin}, {NULL, NULL}};
  static const luaL_Reg methods[] = {{"again", pin_again},         {"compare", pin_compare},
                                     {"partition", pin_partition}, {"next", pin_next},
                                     {"find", pin_find},           {"close", pin_close},
                                     {"entry", pin_entry},         {NULL, NULL}};
  static const luaL_Reg meta[] = {{"__gc", pin_gc}, {NULL, NULL}};
  sdml_functions(L, of_map);
  sdml_class(L, PIN, methods, meta);
  lua_pop(L, 1);
}
