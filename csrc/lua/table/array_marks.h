/* The values and metatables that say that an empty table is a JSON array: the library's own, and
** those of OpenResty's lua-cjson. That module is never loaded here, since a program that has one of
** its constants has loaded it. */
#ifndef SDM_LUA_TABLE_ARRAY_MARKS_H
#define SDM_LUA_TABLE_ARRAY_MARKS_H

#include "format/snapshot.h"
#include "lua/local.h"

/* The library's metatable, which is `array_meta` in serde/json/marks.lua. */
void sdml_push_array_meta(lua_State *L);
bool sdml_is_array_meta(lua_State *L, int index);

/* `type` is SDM_SAVED_EMPTY_ARRAY, SDM_SAVED_ARRAY_MT or SDM_SAVED_EMPTY_ARRAY_MT. The first pushes
** nothing, and returns false, unless the program has loaded a lua-cjson with that constant. */
bool sdml_push_cjson_constant(lua_State *L, sdm_saved_type type);
bool sdml_is_cjson_constant(lua_State *L, int index, sdm_saved_type type);

#endif
