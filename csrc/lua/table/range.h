/* The methods of a shared table's map that read it in order. */
#ifndef SDM_LUA_TABLE_RANGE_H
#define SDM_LUA_TABLE_RANGE_H

#include "lua/table/map.h"
#include "table/cursor.h"

typedef struct sdml_cursor sdml_cursor;

typedef struct sdml_found { /* range.lua declares it too */
  double offset;
  int partition, key_size, value_size; /* the last is -1 if the key is deleted or expired */
  char key[1024], value[8192];
} sdml_found;

/* Returns 1, 0 at the end, or a negative number if the caller must use map:next. */
int sdml_ffi_map_next(sdml_map *m, sdml_cursor *c, const uint8_t *start, int start_size,
                      const uint8_t *stop, int stop_size, int flags, int wanted, sdml_found *out);

/* Adds to the table of methods on top, and to the module below it. */
void sdml_open_range(lua_State *L);

#endif
