/* A Lua module that switches callgrind's counting on and off, and has the floors of the rows. */
#include <lauxlib.h>
#include <string.h>
#include <time.h>
#include <valgrind/callgrind.h>

#include "base/crc32c.h"

enum { KEY_BYTES = 16, VALUE_BYTES = 100, RECORD_BYTES = KEY_BYTES + VALUE_BYTES };

/* probe.count(f) calls f, and writes a profile of the calling thread's instructions in it. */
static int count(lua_State *L) {
  CALLGRIND_START_INSTRUMENTATION;
  CALLGRIND_TOGGLE_COLLECT;
  lua_call(L, 0, 0);
  CALLGRIND_TOGGLE_COLLECT;
  CALLGRIND_DUMP_STATS;
  return 0;
}

/* probe.write(key, value) reads the clock, and copies and checksums the two strings. */
static int write_record(lua_State *L) {
  static char record[RECORD_BYTES];
  size_t key_size, value_size;
  const char *key = luaL_checklstring(L, 1, &key_size);
  const char *value = luaL_checklstring(L, 2, &value_size);
  luaL_argcheck(L, key_size + value_size <= sizeof record, 2, "record is too long");
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  memcpy(record, key, key_size);
  memcpy(record + key_size, value, value_size);
  lua_pushinteger(L, sdm_crc32c(0, record, key_size + value_size));
  return 1;
}

/* probe.read(records, previous) is an iterator over a string of records. It returns the next
** record's number, from 1, and creates its key and its value. */
static int read_record(lua_State *L) {
  size_t size;
  const char *records = luaL_checklstring(L, 1, &size);
  size_t previous = (size_t)luaL_checkinteger(L, 2);
  if (previous >= size / RECORD_BYTES) return 0;
  const char *record = records + previous * RECORD_BYTES;
  lua_pushinteger(L, (lua_Integer)previous + 1);
  lua_pushlstring(L, record, KEY_BYTES);
  lua_pushlstring(L, record + KEY_BYTES, VALUE_BYTES);
  return 3;
}

__attribute__((visibility("default"))) int luaopen_probe(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"count", count}, {"write", write_record}, {"read", read_record}, {NULL, NULL}};
  lua_newtable(L);
  luaL_setfuncs(L, functions, 0);
  return 1;
}
