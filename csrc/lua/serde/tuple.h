/* Encodes the parts of a key of the format `tuple` (docs/format.md). Each function writes one part
** with its terminator, and returns the end of what it wrote. A key is its parts in a row. */
#ifndef SDM_LUA_SERDE_TUPLE_H
#define SDM_LUA_SERDE_TUPLE_H

#include "lua_common/sdml.h"

/* The room that `out` needs for a number, and for a string of that size. */
enum { SDML_TUPLE_NUMBER_ROOM = 320 };
static inline size_t sdml_tuple_string_room(size_t size) { return 2 * size + 8; }

char *sdml_tuple_put_string(char *out, const char *text, size_t size);
char *sdml_tuple_put_integer(char *out, int64_t n);

/* `n` must be finite. Unless it is an integer of 64 bits, this calls string.format, which can raise
** an error and run finalizers. */
char *sdml_tuple_put_double(lua_State *L, char *out, double n);

/* One of the two above for the Lua number at `index`. Returns NULL if that is not finite. */
char *sdml_tuple_put_number(lua_State *L, char *out, int index);

extern const luaL_Reg sdml_tuple_functions[];

#endif
