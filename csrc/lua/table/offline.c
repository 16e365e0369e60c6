/* The files with which a cluster's table opens offline (lua/sediment/kafka/table/offline.lua). */
#include <string.h>

#include "lua/table/map.h"
#include "store/topic.h"
#include "table/span.h"

/* map:attach_any() -> true | nil, message, code. From now on it keeps a file that it discards. */
static int map_attach_any(lua_State *L) {
  sdml_map *m = sdml_map_check(L, 1);
  m->keeps_previous = true;
  int rc = sdm_table_attach_any(m->table);
  sdml_map_count_changes(m);
  m->total_changes = 0;
  return sdml_done(L, rc);
}

/* Pushes the earliest time at which a partition was read, the build, a number that differs if the
** contents of one build do, and whether the file has a tree. */
static int push_progress(lua_State *L, sdm_table_file *f) {
  sdm_table_state s;
  sdm_table_partition p;
  int64_t read_ms = INT64_MAX;
  if (!f || sdm_table_published_state(f, &s) != 0) return 0;
  uint64_t sum = 0;
  for (uint32_t i = 0; i < f->header.partitions; i++) {
    if (sdm_table_published_partition(f, i, &p) != 0) return 0;
    if (p.start < 0) continue;
    if ((int64_t)p.verified < read_ms) read_ms = (int64_t)p.verified;
    sum += (uint64_t)p.start + (uint64_t)p.position;
  }
  uint64_t build = f->header.build;
  sdml_pushint(L, read_ms);
  sdml_pushint(L, build);
  sdml_pushint(L, sum % ((uint64_t)1 << 52)); /* It stays exact on LuaJIT. */
  lua_pushboolean(L, s.tree.order == SDM_TABLE_ORDERED);
  return 4;
}

/* map:progress(of_copy) -> those four, of the view or of the durable copy | nothing */
static int map_progress(lua_State *L) {
  sdm_table *t = sdml_map_check(L, 1)->table;
  sdm_table_file *copy = NULL;
  if (!lua_toboolean(L, 2)) return push_progress(L, sdm_table_view(t));
  if (sdm_table_open_copy(t, &copy) != 0) return 0;
  int pushed = push_progress(L, copy);
  sdm_table_file_unref(copy);
  return pushed;
}

/* map:save(wait) -> status | nil, message, code. One step of writing the durable copy. */
static int map_save(lua_State *L) {
  enum { SYNC_MS = 60000 };
  sdml_map *m = sdml_map_check(L, 1);
  int rc = m->copy ? 0 : sdm_table_copy_begin(m->table, &m->copy);
  if (rc == 0) rc = sdm_table_step(m->table, sdml_map_wait_ms(L, 2), sdm_table_copy_step, m->copy);
  if (rc == SDM_TABLE_REWRITING) rc = SDM_TABLE_DONE;
  if (rc <= SDM_TABLE_DONE) {
    sdm_table_copy_end(m->copy, lua_toboolean(L, 2) ? SYNC_MS : 0);
    m->copy = NULL;
  }
  return sdml_done_with(L, rc, rc);
}

/* core.read_note(store, name) -> text | nil, message, code */
static int read_note(lua_State *L) {
  enum { NOTE_MAX = 1024 };
  char text[NOTE_MAX];
  size_t size = 0;
  const char *name = sdml_text(L, 2, 2, "name");
  const sdm_env *env = &sdml_store_check(L, 1)->store->env;
  int rc = sdm_fs_read_start(env->fs, env->root, name, text, sizeof text, &size);
  if (rc < 0) return sdml_fail(L, rc);
  lua_pushlstring(L, text, size);
  return 1;
}

/* core.write_note(store, name, text) -> true | nil, message, code */
static int write_note(lua_State *L) {
  const char *name = sdml_text(L, 2, 2, "name"), *text = sdml_text(L, 3, 3, "text");
  sdm_store *s = sdml_store_check(L, 1)->store;
  int rc = sdm_store_check_writable(s);
  if (rc == 0) rc = sdm_fs_replace(s->env.fs, s->env.root, name, text, strlen(text));
  return sdml_done(L, rc);
}

void sdml_open_offline(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"attach_any", map_attach_any}, {"progress", map_progress}, {"save", map_save}, {NULL, NULL}};
  static const luaL_Reg functions[] = {
      {"read_note", read_note}, {"write_note", write_note}, {NULL, NULL}};
  sdml_functions(L, methods);
  lua_pushvalue(L, -2);
  sdml_functions(L, functions);
  lua_pop(L, 1);
}
