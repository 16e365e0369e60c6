/* The JSON decoder, for callers that have no Lua string of the text. */
#ifndef SDM_LUA_TABLE_JSON_READ_H
#define SDM_LUA_TABLE_JSON_READ_H

#include "lua/local.h"

/* Decodes a row for a view, as json.new_sorted does, and pushes it. It overwrites the stack.
** `marks` are the upvalues with the metatable of arrays, `arrays` and `spellings` of marks.lua.
** A NUL must follow the text. Returns false if it is invalid, or has a number that needs Lua. */
bool sdml_read_json_row(lua_State *L, const char *text, size_t size, const int marks[static 3]);

#endif
