/* What `sediment load` and `produce` do for each row and each chunk of a file; see README.md. */
#ifndef SDM_LUA_ROWS_ROWS_H
#define SDM_LUA_ROWS_ROWS_H

#include "lua/local.h"

/* Each adds its functions to the table on top. */
void sdml_add_appender(lua_State *L);
void sdml_add_collector(lua_State *L);
void sdml_add_columns(lua_State *L);
void sdml_add_converter(lua_State *L);
void sdml_add_csv_rows(lua_State *L);
void sdml_add_csv_splitter(lua_State *L);
void sdml_add_json_rows(lua_State *L);

extern const luaL_Reg sdml_changes_functions[];
extern const luaL_Reg sdml_iso_time_functions[];
extern const luaL_Reg sdml_lines_functions[];
extern const luaL_Reg sdml_load_file_functions[];
extern const luaL_Reg sdml_names_functions[];
extern const luaL_Reg sdml_stored_types_functions[];

#endif
