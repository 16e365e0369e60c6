/* Calls that concern one partition may omit it only if the topic has no other. */
#ifndef SDM_LUA_COMMON_ONE_PARTITION_H
#define SDM_LUA_COMMON_ONE_PARTITION_H

#include "lua_common/sdml.h"

/* For a call that has omitted its partition, argument `arg`. `count` is the topic's partitions or a
** failure's code. Returns 0 or that code, and raises a mistake of the program if there are several.
** lua/sediment/topic/one_partition.lua does the same for the methods that are written in Lua. */
static inline int sdml_require_one_partition(lua_State *L, int arg, const char *topic, int count) {
  if (count <= 1) return count < 0 ? count : 0;
  const char *problem = lua_pushfstring(
      L, "partition: topic '%s' has %d partitions; pass the number of one", topic, count);
  return luaL_argerror(L, arg, sdml_note_mistake(L, problem));
}

#endif
