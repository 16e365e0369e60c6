/* Scripts may rely on nil globals (`seen = seen or {}`, `if DEBUG then`), so a read is an error
** only if the text never assigns the name and uses it as a value.
*/
#include "lua/policy_words.h"

#include <ctype.h>
#include <string.h>

enum { UP_TEXT = 1, UP_ALLOWED };

static bool is_word(char c) { return isalnum((unsigned char)c) || c == '_'; }

static bool starts_with(const char *p, const char *token) {
  size_t n = strlen(token);
  return strncmp(p, token, n) == 0 && !(is_word(*token) && is_word(p[n]));
}

static const char *skip_space(const char *p) { return p + strspn(p, " \t\r\n"); }

/* Skips a word, a quoted string, a line comment or one other character, and the space after it. */
static const char *next_token(const char *p) {
  char first = *p++;
  if (first == '-' && *p == '-') p += strcspn(p, "\r\n");
  while (is_word(first) && is_word(*p)) p++;
  if (first == '"' || first == '\'') {
    while (*p && *p != first && *p != '\n') p += *p == '\\' && p[1] ? 2 : 1;
    if (*p) p++;
  }
  return skip_space(p);
}

/* Whether what follows a name makes it the target of `name = ...` or `name, other = ...`. */
static bool is_assignment(const char *after, bool in_list) {
  for (int i = 0; in_list && i < 8 && *after == ','; i++) {
    after = next_token(after);
    if (is_word(*after)) after = next_token(after);
  }
  return after[0] == '=' && after[1] != '=';
}

static bool is_misused(const char *text, const char *name) {
  bool misused = !strcmp(name, "keep") || !strcmp(name, "delete") || !strcmp(name, "compact");
  const char *before = " ", *after;
  for (const char *p = skip_space(text); *p; before = p, p = after) {
    after = next_token(p);
    if (!starts_with(p, name) || *before == '.') continue;
    if (is_assignment(after, *before != '=')) return false;
    bool starts_value = *before == '=' || starts_with(before, "return");
    bool compared = *before == '=' && before > text && strchr("=~", before[-1]);
    bool ends_value = strchr(",;}", *after) || starts_with(after, "end") ||
                      starts_with(after, "else") || starts_with(after, "elseif");
    if (compared || (starts_value && ends_value)) misused = true;
  }
  return misused;
}

static int read_undefined(lua_State *L) {
  const char *name = sdml_word(L, 2);
  lua_getfield(L, lua_upvalueindex(UP_ALLOWED), name);
  if (!*name || lua_toboolean(L, -1)) return 0;
  if (is_misused(lua_tostring(L, lua_upvalueindex(UP_TEXT)), name))
    return luaL_error(L, "'%s' is not defined; a string needs quotes", name);
  lua_pushboolean(L, 1);
  lua_setfield(L, lua_upvalueindex(UP_ALLOWED), name);
  return 0;
}

void sdml_policy_guard_words(lua_State *L, const char *text, size_t size) {
#if LUA_VERSION_NUM >= 502
  lua_pushglobaltable(L);
#else
  lua_pushvalue(L, LUA_GLOBALSINDEX);
#endif
  lua_newtable(L);
  lua_pushlstring(L, text, size);
  lua_newtable(L);
  lua_pushcclosure(L, read_undefined, UP_ALLOWED);
  lua_setfield(L, -2, "__index");
  lua_setmetatable(L, -2);
  lua_pop(L, 1);
}
