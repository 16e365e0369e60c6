/* Times and durations that a caller could have meant in another unit.
 *
 * The library's Lua code passes what it knows to be milliseconds as { ms = n }, which no rule about
 * units rejects (lua/sediment/base/times.lua). */
#ifndef SDM_LUA_COMMON_TIMES_H
#define SDM_LUA_COMMON_TIMES_H

#include "lua_common/sdml.h"

/* The years 2001 to 2286 in seconds, which all fall into early 1970 as milliseconds. */
static inline bool sdml_is_in_seconds(int64_t time) {
  return time >= 1000000000 && time < 10000000000;
}

/* Whether the value at `index` is { ms = n }. */
bool sdml_exact_ms(lua_State *L, int index, int64_t *ms);

/* As sdml_int, but it also raises for a time in seconds. */
int64_t sdml_time(lua_State *L, int arg, int index, const char *name);

/* ---- ttl.c ---- */

/* core.delay_ms(duration) -> milliseconds, which can be 0 | nil, what is wrong */
int sdml_delay_ms(lua_State *L);

/* The milliseconds of a ttl such as "30m" or n .. "ms"; 0 if core.ttl_ms must decide. */
double sdml_ffi_ttl_ms(const char *text, int size);

/* Raises the usage error for such a time, as a mistake of the program. */
int sdml_refuse_seconds(lua_State *L, int arg, const char *name, int64_t time);

#endif
