/* What `sediment load` and `produce` do for each row and each chunk of a file. */
#ifndef SDM_LUA_ROWS_ROWS_H
#define SDM_LUA_ROWS_ROWS_H

#include "lua/local.h"

void sdml_add_columns(lua_State *L);
void sdml_add_converter(lua_State *L);
extern const luaL_Reg sdml_stored_types_functions[];
extern const luaL_Reg sdml_load_file_functions[];

#endif
