/* An interpreter of our own, for the sanitizers: they must be in a program from its start, which Lua's is not, if they are to see the modules that it loads.
**
**     host SCRIPT [ARGUMENT...]
*/
#include <lauxlib.h>
#include <lualib.h>
#include <stdio.h>

static int run(lua_State *L) {
  char **argv = lua_touserdata(L, 1);
  luaL_openlibs(L);
  lua_newtable(L);
  for (int i = 0; argv[i]; i++) {
    lua_pushstring(L, argv[i]);
    lua_rawseti(L, -2, i - 1);             /* the script is arg[0] */
  }
  lua_setglobal(L, "arg");
  if (!argv[1] || luaL_loadfile(L, argv[1]) != 0) return luaL_error(L, "host: %s", argv[1] ? lua_tostring(L, -1) : "no script");
  int count = 0;
  while (argv[2 + count]) lua_pushstring(L, argv[2 + count++]);
  lua_call(L, count, 0);
  return 0;
}

int main(int argc, char **argv) {
  (void)argc;
  lua_State *L = luaL_newstate();
  if (!L) return 2;
  lua_pushcfunction(L, run);
  lua_pushlightuserdata(L, argv);
  int status = lua_pcall(L, 1, 0, 0);
  if (status != 0) fprintf(stderr, "%s\n", lua_tostring(L, -1));
  lua_close(L);
  return status != 0;
}
