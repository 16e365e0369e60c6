/* The text that a local topic saves for `load` and `produce`; see topic/load_settings.lua. */
#include "lua/rows/rows.h"
#include "store/load_settings.h"

/* core.read_load_file(topic) -> text, which is empty if there is none | nil, message, code */
static int read_load_file(lua_State *L) {
  sdm_topic *t = sdml_topic_check(L, 1)->topic;
  sdm_buf text = SDM_BUF_INIT;
  int rc = sdm_topic_read_load_settings(t, &text);
  if (rc >= 0) lua_pushlstring(L, text.data ? (const char *)text.data : "", text.size);
  sdm_buf_free(&text);
  return rc < 0 ? sdml_fail(L, rc) : 1;
}

/* core.write_load_file(topic, text) -> true | nil, message, code */
static int write_load_file(lua_State *L) {
  sdm_topic *t = sdml_topic_check(L, 1)->topic;
  size_t size;
  const char *text = luaL_checklstring(L, 2, &size);
  return sdml_done(L, sdm_topic_write_load_settings(t, text, size));
}

const luaL_Reg sdml_load_file_functions[] = {
    {"read_load_file", read_load_file},
    {"write_load_file", write_load_file},
    {NULL, NULL},
};
