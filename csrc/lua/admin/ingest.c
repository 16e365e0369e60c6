/* Input and progress of the command. */
#include <string.h>

#include "lua/local.h"
#include "lua/stream.h"
#include "os/activity.h"
#include "os/stream.h"

/* core.read_available(file, timeout_ms) -> bytes, "" on timeout | nil at the end | failure */
static int read_available(lua_State *L) {
  char bytes[65536];
  size_t got;
  int rc = sdm_stream_read(sdml_stream_check(L, 1), bytes, sizeof bytes,
                           (int)luaL_checkinteger(L, 2), &got);
  if (rc < 0) return sdml_fail(L, rc);
  lua_pushlstring(L, bytes, got);
  return rc;
}

/* core.is_terminal(file) */
static int is_terminal(lua_State *L) {
  lua_pushboolean(L, sdm_stream_is_terminal(sdml_stream_check(L, 1)));
  return 1;
}

/* core.show_activity(text | nil) */
static int show_activity(lua_State *L) {
  sdm_show_activity(luaL_optstring(L, 1, NULL));
  return 0;
}

/* Moves the text before the first delimiter from the value to the key. */
static int split_key(sdm_record *r, const char *delimiter, size_t size) {
  const char *line = r->value, *end = line + r->value_size;
  for (const char *at = line; (at = memchr(at, *delimiter, (size_t)(end - at))); at++) {
    if ((size_t)(end - at) < size || memcmp(at, delimiter, size) != 0) continue;
    r->key = line;
    r->key_size = (int32_t)(at - line);
    r->value = at + size;
    r->value_size = (int32_t)(end - at - (ptrdiff_t)size);
    return 0;
  }
  return sdm_fail(SDM_INVALID_RECORD, "the key delimiter '%s' is missing", delimiter);
}

/* core.append_lines(topic, text, partition, from, key, delimiter, tombstones, headers)
**   -> lines, records, (rest | failure)
** Appends each terminated line that is not blank, without creating a Lua string for it. A line
** that fails is the last one counted. */
static int append_lines(lua_State *L) {
  size_t size, key_size, delimiter_size;
  const char *key = luaL_optlstring(L, 5, NULL, &key_size);
  const char *delimiter = luaL_optlstring(L, 6, NULL, &delimiter_size);
  bool tombstones = lua_toboolean(L, 7);
  const char *at = luaL_checklstring(L, 2, &size), *end = at + size, *stop;
  int32_t partition = (int32_t)luaL_optinteger(L, 3, SDM_ANY_PARTITION), where;
  int64_t now, offset, lines = 0, records = 0;
  size_t skipped = (size_t)luaL_checkinteger(L, 4) - 1;
  luaL_argcheck(L, size <= INT32_MAX && skipped <= size, 2, "out of range");
  luaL_argcheck(L, key_size <= INT32_MAX, 5, "out of range");
  at += skipped;
  lua_settop(L, 8);
  sdml_topic *t = sdml_topic_self(L, &now);
  sdm_record common = {.key = key, .key_size = key ? (int32_t)key_size : -1, .timestamp = now};
  int rc = sdml_gather_headers(L, &t->gathered, 8, &common);
  for (; rc == 0 && (stop = memchr(at, '\n', (size_t)(end - at))); at = stop + 1) {
    lines++;
    if (at + strspn(at, " \t\r") == stop && !(key && tombstones)) continue;
    sdm_record r = common;
    r.value = at;
    r.value_size = (int32_t)(stop - at) - (stop > at && stop[-1] == '\r');
    if (delimiter) rc = split_key(&r, delimiter, delimiter_size);
    if (tombstones && r.value_size == 0) r.value_size = -1;
    if (rc == 0) rc = sdm_topic_append(t->topic, &r, partition, 0, now, &offset, &where);
    records += rc == 0;
  }
  sdml_pushint(L, lines);
  sdml_pushint(L, records);
  if (rc < 0) return 2 + sdml_fail(L, rc);
  lua_pushlstring(L, at, (size_t)(end - at));
  return 3;
}

const luaL_Reg sdml_ingest_functions[] = {
    {"read_available", read_available},
    {"is_terminal", is_terminal},
    {"show_activity", show_activity},
    {"append_lines", append_lines},
    {NULL, NULL},
};
