#include "lua/loading/bytecode.h"

#include <lauxlib.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "os/build_id.h"

bool sdml_interpreter_id(lua_State *L, char out[SDML_INTERPRETER_ID]) {
  size_t size = 0;
  /* This constant lies in the same file as the virtual machine, even if that is a library. */
  const char *id = sdm_build_id(lua_typename(L, LUA_TNIL), &size);
  if (size == 0 || 2 * size >= SDML_INTERPRETER_ID) return false;
  for (size_t i = 0; i < size; i++) snprintf(out + 2 * i, 3, "%02x", (unsigned char)id[i]);
  return true;
}

typedef struct dump {
  const char *body;
  size_t body_size;
  size_t head_size;
  char head[PATH_MAX];
} dump;

static int write_head(lua_State *L, const void *bytes, size_t size, void *context) {
  (void)L;
  dump *d = context;
  if (size > sizeof d->head - d->head_size) return 1;
  if (size > 0) memcpy(d->head + d->head_size, bytes, size);
  d->head_size += size;
  return 0;
}

/* The head is the dump of an empty chunk, up to the end of its name. */
static bool make_head(lua_State *L, const char *chunk_name, dump *d) {
  int status = luaL_loadbuffer(L, "", 0, chunk_name);
#if LUA_VERSION_NUM == 501
  if (status == 0) status = lua_dump(L, write_head, d);
#else
  if (status == 0) status = lua_dump(L, write_head, d, 0);
#endif
  lua_pop(L, 1);
  const char *name = memmem(d->head, d->head_size, chunk_name, strlen(chunk_name));
  if (status != 0 || !name) return false;
  d->head_size = (size_t)(name - d->head) + strlen(chunk_name);
  return true;
}

static const char *read_dump(lua_State *L, void *context, size_t *size) {
  (void)L;
  dump *d = context;
  bool is_head = d->head_size > 0;
  size_t *left = is_head ? &d->head_size : &d->body_size;
  *size = *left;
  *left = 0;
  return is_head ? d->head : d->body;
}

bool sdml_load_body(lua_State *L, const char *body, size_t size, const char *chunk_name) {
  dump d = {.body = body, .body_size = size};
  if (!make_head(L, chunk_name, &d)) return false;
#if LUA_VERSION_NUM == 501
  int status = lua_load(L, read_dump, &d, chunk_name);
#else
  int status = lua_load(L, read_dump, &d, chunk_name, "b");
#endif
  if (status != 0) lua_pop(L, 1);
  return status == 0;
}
