/* The usual case of `view:get` (job/view/lookups.lua): one part, and a row of JSON. */
#include "lua/view/ledger.h"

enum { NAME = 1, SOURCE, PART }; /* the arguments */

/* look_up(the input's name, its source, part) -> whether it has the key, the row
**   -> nothing to leave the lookup to Lua, which may note the dependency again */
int sdml_look_up(lua_State *L) {
  ledger *l = lua_touserdata(L, OWN_LEDGER);
  if (lua_gettop(L) != PART || !lua_isstring(L, PART)) return 0;
  sdml_bytes text, key = sdml_depend_on_text(L, l, PART);
  sdm_table_file *f = sdml_map_readable(sdml_object_at(L, SOURCE, SDML_MAP), true);
  if (!sdml_writes_get(nullptr, f, key, &text)) return 0;
  if (!text.data) return sdml_false(L);
  if (!sdml_decode_row(L, sdml_copy_row(L, l, text))) return 0;
  lua_pushboolean(L, true);
  lua_insert(L, -2);
  return 2;
}
