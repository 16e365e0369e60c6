/* Operations on many records per call, for consumers and commands. */
#ifndef SDM_LUA_BULK_BULK_H
#define SDM_LUA_BULK_BULK_H

#include "lua/local.h"
#include "lua_common/buffer.h"

typedef struct sdml_span {
  sdml_buffer *buffer;
  size_t start, end;
} sdml_span;

/* Takes the three arguments buffer, first and last, which count from 1. */
static inline sdml_span sdml_span_check(lua_State *L, int arg) {
  sdml_buffer *b = luaL_checkudata(L, arg, SDML_BUFFER);
  lua_Integer first = luaL_checkinteger(L, arg + 1), last = luaL_checkinteger(L, arg + 2);
  luaL_argcheck(L, first >= 1 && last >= first - 1 && (size_t)last <= b->count, arg,
                "no such span");
  return (sdml_span){b, (size_t)first - 1, (size_t)last};
}

static inline void sdml_push_polled(lua_State *L, int names, const sdm_record *r) {
  sdml_push_record_table(L, names, r);
  if (r->header_count == 0) return;
  sdml_push_headers(L, r);
  lua_setfield(L, -2, "headers");
}

/* select.c */
extern const luaL_Reg sdml_buffer_selection_methods[];

#endif
