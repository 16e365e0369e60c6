/* The checkpoint file of `sediment run`, for lua/sediment/job/checkpoint. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif

#include "base/mem.h"
#include "base/xxh.h"
#include "lua/run/fingerprint.h"
#include "lua/run/graph.h"
#include "os/user_file.h"
#include "store/run_file.h"

static const char CLASS[] = "sediment.checkpoint";

typedef struct checkpoint {
  sdml_object object;
  sdm_run_file *file;
  sdml_store *store; /* kept alive by the companion */
  sdm_buf bytes;
  sdm_run_graphs unread; /* points into `bytes` */
} checkpoint;

static checkpoint *self(lua_State *L) {
  checkpoint *c = sdml_self(L, CLASS);
  if (!c->file || c->store->closed) sdml_use_after_close(L, "store");
  return c;
}

static void free_bytes(checkpoint *c) {
  sdm_buf_free(&c->bytes);
  c->unread = (sdm_run_graphs){0};
}

static int push_count(lua_State *L, int rc) { return sdml_done_with(L, rc, rc); }

/* core.checkpoint_open(store, name) -> checkpoint | nil, message, code */
static int checkpoint_open(lua_State *L) {
  size_t size;
  const char *name = luaL_checklstring(L, 2, &size);
  checkpoint *c = sdml_new(L, sizeof *c, CLASS, 1);
  c->store = sdml_store_check(L, 1);
  int rc = sdm_run_file_open(c->store->store, name, size, &c->file);
  return rc < 0 ? sdml_fail(L, rc) : 1;
}

/* core.checkpoint_inspect(store, file name) -> checkpoint, not locked | nil, message, code */
static int checkpoint_inspect(lua_State *L) {
  const char *file = sdml_text(L, 2, 2, "file");
  checkpoint *c = sdml_new(L, sizeof *c, CLASS, 1);
  c->store = sdml_store_check(L, 1);
  int rc = sdm_run_file_inspect(c->store->store, file, &c->file);
  return rc < 0 ? sdml_fail(L, rc) : 1;
}

static int checkpoint_lock(lua_State *L) { return push_count(L, sdm_run_file_lock(self(L)->file)); }

static int checkpoint_unlink(lua_State *L) {
  return push_count(L, sdm_run_file_unlink(self(L)->file));
}

/* checkpoint:select(whether the other methods act on the proposal) */
static int checkpoint_select(lua_State *L) {
  sdm_run_file_select(self(L)->file, lua_toboolean(L, 2));
  return 0;
}

static int checkpoint_promote(lua_State *L) {
  return push_count(L, sdm_run_file_promote(self(L)->file));
}

static int checkpoint_await_backups(lua_State *L) {
  return push_count(L, sdm_run_file_await_backups(self(L)->file));
}

/* checkpoint:bytes() -> the file as `load` has read it, even if it is corrupt */
static int checkpoint_bytes(lua_State *L) {
  const sdm_buf *bytes = &self(L)->bytes;
  lua_pushlstring(L, bytes->size ? (const char *)bytes->data : "", bytes->size);
  return 1;
}

static int checkpoint_close(lua_State *L) {
  checkpoint *c = sdml_self(L, CLASS);
  sdm_run_file_close(c->file);
  c->file = NULL;
  free_bytes(c);
  return 0;
}

/* checkpoint:load([whether integers may be rounded]) -> 0 | nil, message, code */
static int checkpoint_load(lua_State *L) {
  checkpoint *c = self(L);
  free_bytes(c);
  int rc = sdm_run_file_read(c->file, &c->bytes, &c->unread);
  if (LUA_VERSION_NUM < 503 && rc == 0 && c->unread.wide && !lua_toboolean(L, 2)) {
    rc = sdm_fail(SDM_UNSUPPORTED, "it has an integer beyond 2^53, which LuaJIT cannot represent");
  }
  return push_count(L, rc);
}

/* checkpoint:decode({tables to fill}) -> the first table of the next loaded graph */
static int checkpoint_decode(lua_State *L) {
  checkpoint *c = self(L);
  luaL_checktype(L, 2, LUA_TTABLE);
  if (c->unread.start == c->unread.end) return luaL_error(L, "the checkpoint is incomplete");
  c->unread.start = sdml_graph_decode(L, 2, c->unread.start, c->unread.end);
  if (c->unread.start == c->unread.end) free_bytes(c);
  lua_rawgeti(L, 2, 1);
  return 1;
}

static sdm_run_input input_at(lua_State *L, int list, int index) {
  sdm_run_input input;
  size_t size;
  lua_rawgeti(L, list, index);
  luaL_checktype(L, -1, LUA_TTABLE);
  for (int field = 1; field <= 3; field++) lua_rawgeti(L, -field, field);
  const char *id = luaL_checklstring(L, -3, &size);
  luaL_argcheck(L, size == sizeof input.topic_id.bytes, list, "topic id expected");
  memcpy(input.topic_id.bytes, id, sizeof input.topic_id.bytes);
  input.partition = (int32_t)sdml_int(L, list, -2, "partition");
  input.checked = sdml_int(L, list, -1, "checked");
  lua_pop(L, 4);
  return input;
}

static struct sdm_hash128 digest_from(const sdm_buf *bytes, size_t start) {
  return sdm_hash128(bytes->data + start, bytes->size - start);
}

static int push_digest(lua_State *L, int rc, struct sdm_hash128 digest) {
  if (rc < 0) return sdml_fail(L, rc);
  lua_pushlstring(L, (const char *)&digest, sizeof digest);
  return 1;
}

/* checkpoint:digest({roots}) -> the digest of their graph | nil, message, code */
static int checkpoint_digest(lua_State *L) {
  checkpoint *c = self(L);
  struct sdm_hash128 digest = {0};
  luaL_checktype(L, 2, LUA_TTABLE);
  free_bytes(c);
  int rc = sdml_graph_encode(L, 2, &c->bytes);
  if (rc == 0) digest = digest_from(&c->bytes, 0);
  free_bytes(c);
  return push_digest(L, rc, digest);
}

static void push_hex(lua_State *L, uint64_t hash) {
  char text[2 * sizeof hash + 1];
  (void)snprintf(text, sizeof text, "%016" PRIx64, hash);
  lua_pushstring(L, text);
}

/* checkpoint:fingerprint(table) -> its hash | nil, message, code */
static int checkpoint_fingerprint(lua_State *L) {
  checkpoint *c = self(L);
  uint64_t fingerprint;
  luaL_checktype(L, 2, LUA_TTABLE);
  free_bytes(c);
  int rc = sdml_fingerprint_of(L, 2, &c->bytes, &fingerprint);
  free_bytes(c);
  if (rc < 0) return sdml_fail(L, rc);
  push_hex(L, fingerprint);
  return 1;
}

/* checkpoint:save({{topic id, partition, checked}...}, {roots}...)
** -> the digest of the last graph | nil, message, code */
static int checkpoint_save(lua_State *L) {
  int last = lua_gettop(L);
  luaL_checktype(L, 2, LUA_TTABLE);
  size_t count = lua_rawlen(L, 2);
  sdm_run_input *inputs = lua_newuserdata(L, count * sizeof *inputs);
  for (size_t i = 0; i < count; i++) inputs[i] = input_at(L, 2, (int)i + 1);
  checkpoint *c = self(L);
  free_bytes(c);
  struct sdm_hash128 digest = {0};
  int rc = sdm_run_begin(&c->bytes, inputs, count);
  for (int list = 3; rc == 0 && list <= last; list++) {
    luaL_checktype(L, list, LUA_TTABLE);
    size_t start = c->bytes.size;
    rc = sdml_graph_encode(L, list, &c->bytes);
    if (rc == 0) digest = digest_from(&c->bytes, start);
  }
  if (rc == 0) rc = sdm_run_finish(&c->bytes);
  if (rc == 0) rc = sdm_run_file_write(c->file, &c->bytes, sdml_last_now(c->store));
  free_bytes(c);
  return push_digest(L, rc, digest);
}

/* core.checkpoint_remove(store, name) -> how many were removed | nil, message, code */
static int checkpoint_remove(lua_State *L) {
  size_t size;
  const char *name = luaL_checklstring(L, 2, &size);
  return push_count(L, sdm_run_file_remove(sdml_store_check(L, 1)->store, name, size));
}

/* core.checkpoint_probe(store, name) -> 1 if it is locked, or else 0 | nil, message, code */
static int checkpoint_probe(lua_State *L) {
  size_t size;
  const char *name = luaL_checklstring(L, 2, &size);
  return push_count(L, sdm_run_file_is_locked(sdml_store_check(L, 1)->store, name, size));
}

/* core.checkpoints_remove_unfinished(store) -> 0 | nil, message, code */
static int checkpoints_remove_unfinished(lua_State *L) {
  return push_count(L, sdm_run_files_remove_unfinished(sdml_store_check(L, 1)->store));
}

/* core.real_path(path) -> the absolute path without links | nil */
static int real_path(lua_State *L) {
  const char *path = sdml_path(L, 1, "path");
  sdml_held *held = sdml_hold(L, sdm_free);
  held->memory = sdm_real_path(path);
  lua_pushstring(L, held->memory);
  return 1;
}

/* core.changed_ms(path) -> the ctime of a regular file, or else 0 */
static int changed_ms(lua_State *L) {
  sdml_pushint(L, sdm_user_file_changed_ms(sdml_path(L, 1, "path")));
  return 1;
}

/* core.retain_freed_memory(), for the command's own process. Each commit of an exactly-once run
** frees buffers of many megabytes, and faulting them in again costs a quarter of its time. */
static int retain_freed_memory(lua_State *L) {
  (void)L;
#ifdef __GLIBC__
  mallopt(M_MMAP_THRESHOLD, 32 << 20);
  mallopt(M_TRIM_THRESHOLD, 128 << 20);
#endif
  return 0;
}

void sdml_add_checkpoints(lua_State *L) {
  static const luaL_Reg methods[] = {{"load", checkpoint_load},
                                     {"decode", checkpoint_decode},
                                     {"save", checkpoint_save},
                                     {"digest", checkpoint_digest},
                                     {"bytes", checkpoint_bytes},
                                     {"lock", checkpoint_lock},
                                     {"remove", checkpoint_unlink},
                                     {"select", checkpoint_select},
                                     {"promote", checkpoint_promote},
                                     {"await_backups", checkpoint_await_backups},
                                     {"close", checkpoint_close},
                                     {"fingerprint", checkpoint_fingerprint},
                                     {NULL, NULL}};
  static const luaL_Reg meta[] = {{"__gc", checkpoint_close}, {NULL, NULL}};
  static const luaL_Reg functions[] = {
      {"checkpoint_open", checkpoint_open},
      {"checkpoint_probe", checkpoint_probe},
      {"checkpoint_remove", checkpoint_remove},
      {"checkpoint_inspect", checkpoint_inspect},
      {"checkpoints_remove_unfinished", checkpoints_remove_unfinished},
      {"real_path", real_path},
      {"changed_ms", changed_ms},
      {"retain_freed_memory", retain_freed_memory},
      {NULL, NULL}};
  sdml_class(L, CLASS, methods, meta);
  lua_pop(L, 1);
  sdml_functions(L, functions);
}
