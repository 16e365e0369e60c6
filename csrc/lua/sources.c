/* Keeps the text of the library's Lua files outside the Lua heap, for base/lazy.lua.
**
** The module embeds the files that it was built with. A copy is used only while the file has the
** same size and modification time, which is Python's rule for its compiled files. Any other file
** is read, so an edited or patched one takes effect without a build. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lua/local.h"
#include "os/user_file.h"

#ifndef SDML_PACK
#define SDML_PACK "build/lua.pack" /* tools/pack-lua.sh describes the format. */
#endif

__asm__(".pushsection .rodata\n"
        ".globl sdml_pack, sdml_pack_end\n"
        ".hidden sdml_pack, sdml_pack_end\n"
        "sdml_pack:\n"
        ".incbin \"" SDML_PACK "\"\n"
        "sdml_pack_end:\n"
        ".byte 0\n"
        ".popsection\n");
extern const char sdml_pack[] __attribute__((visibility("hidden")));
extern const char sdml_pack_end[] __attribute__((visibility("hidden")));

typedef struct source {
  const char *name; /* In the pack, without a NUL. */
  size_t name_size;
  const char *text; /* In the pack or in `file`; NULL if the file does not exist. */
  size_t size;
  struct timespec modified;
  sdm_buf file;
} source;

typedef struct sources {
  size_t count;
  source items[];
} sources;

static void release(void *memory) {
  sources *all = memory;
  for (size_t i = 0; i < all->count; i++) sdm_buf_free(&all->items[i].file);
  sdm_free(all);
}

static sources *parse_pack(void) {
  size_t count = 0;
  const char *text = sdml_pack;
  for (; *text != '\n'; text = strchr(text, '\n') + 1) count++;
  text++;
  sources *all = sdm_calloc(1, sizeof *all + count * sizeof(source));
  for (const char *line = sdml_pack; all && all->count < count; line = strchr(line, '\n') + 1) {
    source *s = &all->items[all->count++];
    char *end = NULL;
    s->size = strtoul(line, &end, 10);
    s->modified.tv_sec = strtol(end, &end, 10);
    s->modified.tv_nsec = strtol(end, &end, 10);
    s->name = end + 1;
    s->name_size = strcspn(s->name, "\n");
    s->text = text;
    text += s->size;
  }
  /* A file that was saved during the build has shifted the others. */
  for (size_t i = 0; all && text != sdml_pack_end && i < count; i++) all->items[i].text = NULL;
  return all;
}

static bool refresh(source *s, const char *directory, const char *suffix) {
  char path[PATH_MAX];
  int size = snprintf(path, sizeof path, "%s%.*s%s", directory, (int)s->name_size, s->name, suffix);
  if (size < 0 || (size_t)size >= sizeof path) return false;
  if (s->text && sdm_user_file_matches(path, s->size, s->modified)) return true;
  if (sdm_user_file_read(path, &s->file) != 0) return false;
  s->size = s->file.size - 1;
  s->text = s->size > 0 ? (const char *)s->file.data : NULL;
  return true;
}

/* core.read_sources(directory, suffix) -> sources, { name, ... } | nil if a file cannot be read */
static int read_sources(lua_State *L) {
  const char *directory = luaL_checkstring(L, 1), *suffix = luaL_checkstring(L, 2);
  sdml_held *held = sdml_hold(L, release);
  sources *all = held->memory = parse_pack();
  if (!all) return 0;
  lua_createtable(L, (int)all->count, 0);
  int listed = 0;
  for (source *s = all->items; s < all->items + all->count; s++) {
    if (!refresh(s, directory, suffix)) return 0;
    if (!s->text) continue;
    lua_pushlstring(L, s->name, s->name_size);
    lua_rawseti(L, -2, ++listed);
  }
  return 2;
}

/* core.compile_source(sources, name, chunk name) -> function | nil if it has no such text */
static int compile_source(lua_State *L) {
  const sources *all = ((sdml_held *)luaL_checkudata(L, 1, SDML_HELD))->memory;
  size_t size = 0;
  const char *name = luaL_checklstring(L, 2, &size), *chunk_name = luaL_checkstring(L, 3);
  for (size_t i = 0; all && i < all->count; i++) {
    const source *s = &all->items[i];
    if (!s->text || s->name_size != size || memcmp(s->name, name, size) != 0) continue;
    return luaL_loadbuffer(L, s->text, s->size, chunk_name) == 0 ? 1 : lua_error(L);
  }
  return 0;
}

/* core.call_uninterrupted(f, ...) -> its result
** A finalizer could find a module half loaded, and a host's time limit could leave it so. */
static int call_uninterrupted(lua_State *L) {
  lua_Hook hook = lua_gethook(L);
  int mask = lua_gethookmask(L), count = lua_gethookcount(L);
  bool is_collecting = lua_gc(L, LUA_GCISRUNNING, 0) == 1;
  if (mask & LUA_MASKCOUNT) lua_sethook(L, hook, mask & ~LUA_MASKCOUNT, 0);
  if (is_collecting) lua_gc(L, LUA_GCSTOP, 0);
  int status = lua_pcall(L, lua_gettop(L) - 1, 1, 0);
  if (is_collecting) lua_gc(L, LUA_GCRESTART, 0);
  if (mask & LUA_MASKCOUNT) lua_sethook(L, hook, mask, count);
  return status == 0 ? 1 : lua_error(L);
}

void sdml_add_sources(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"read_sources", read_sources},
      {"compile_source", compile_source},
      {"call_uninterrupted", call_uninterrupted},
      {NULL, NULL},
  };
  sdml_functions(L, functions);
}
