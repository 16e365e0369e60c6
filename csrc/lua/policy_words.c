/* Scripts may rely on nil globals (`seen = seen or {}`, `if DEBUG then`, `VERSIONS or 1`), so a
** read is an error only if the text lets the name become a verdict and never assigns or tests it.
** The text is searched by name, without regard to scope.
*/
#include "lua/policy_words.h"

#include <ctype.h>
#include <string.h>

enum { UP_TEXT = 1, UP_KNOWN };
enum { ALIASES_MAX = 3, SCANS_MAX = 32 };
enum { NESTING_MAX = 256 }; /* more than Lua's parser accepts */

/* Registry fields: the error to raise if the verdict is nil, for one call and for every call. */
static const char IN_CALL[] = "undefined in call", AT_LOAD[] = "undefined at load";

typedef enum usage { HARMLESS = 1, STORED, RETURNED } usage;

static bool is_word(char c) { return isalnum((unsigned char)c) || c == '_'; }

static size_t word_size(const char *p) {
  size_t n = 0;
  while (is_word(p[n])) n++;
  return n;
}

static bool same_word(const char *a, const char *b) {
  size_t n = word_size(a);
  return n > 0 && n == word_size(b) && memcmp(a, b, n) == 0;
}

/* Whether the token at `p` is among the space-separated `tokens`. */
static bool is_one_of(const char *p, const char *tokens) {
  for (size_t n; *tokens; tokens += n + (tokens[n] == ' ')) {
    n = strcspn(tokens, " ");
    if (is_word(*p) ? same_word(p, tokens) : strncmp(p, tokens, n) == 0) return true;
  }
  return false;
}

/* Returns the end of the long bracket that opens at `p`, or NULL if none does. */
static const char *skip_long_bracket(const char *p) {
  size_t level = *p == '[' ? strspn(p + 1, "=") : 0;
  if (*p != '[' || p[level + 1] != '[') return NULL;
  for (p += level + 2; *p; p++) {
    if (*p == ']' && strspn(p + 1, "=") == level && p[level + 1] == ']') return p + level + 2;
  }
  return p;
}

static const char *skip_blank(const char *p) {
  for (p += strspn(p, " \t\r\n"); p[0] == '-' && p[1] == '-'; p += strspn(p, " \t\r\n")) {
    const char *end = skip_long_bracket(p + 2);
    p = end ? end : p + strcspn(p, "\r\n");
  }
  return p;
}

static const char *next_token(const char *p) {
  const char *end = skip_long_bracket(p);
  if (end || is_word(*p)) return skip_blank(end ? end : p + word_size(p));
  char first = *p++;
  if (strchr("=~<>", first) && *p == '=') p++;
  if (first == '"' || first == '\'') {
    while (*p && *p != first) p += *p == '\\' && p[1] ? 2 : 1;
    if (*p) p++;
  }
  return skip_blank(p);
}

static bool is_equals(const char *p) { return p[0] == '=' && p[1] != '='; }

/* Whether what follows a name makes it the target of `name = ...` or `name, other = ...`. */
static bool is_assignment(const char *after, bool in_list) {
  for (int i = 0; in_list && i < 8 && *after == ','; i++) {
    after = next_token(after);
    if (is_word(*after)) after = next_token(after);
  }
  return is_equals(after);
}

static const char *skip_brackets(const char *p) {
  for (int depth = 0; *p && (depth > 0 || *p == '(' || *p == '['); p = next_token(p)) {
    depth += is_one_of(p, "( [") && !skip_long_bracket(p) ? 1 : is_one_of(p, ") ]") ? -1 : 0;
  }
  return p;
}

/* Where the value at the current token goes: the token `return`, an assigned name, or NULL. */
typedef struct scope {
  const char *target;
  bool is_table;
} scope;

typedef struct scan {
  const char *before, *at;
  scope scopes[NESTING_MAX];
  int depth;
} scan;

static bool ends_value(const char *p) {
  return is_one_of(p, ") ] } \" '") || (is_word(*p) && !is_one_of(p, "and or not return"));
}

static void advance(scan *s) {
  const char *p = s->at, *next = next_token(p);
  scope *top = &s->scopes[s->depth];
  bool opens = is_one_of(p, "( [ { function do if repeat") && !skip_long_bracket(p);
  if (opens && s->depth + 1 < NESTING_MAX) {
    bool passes = *p == '{' || (*p == '(' && !ends_value(s->before));
    s->scopes[++s->depth] = (scope){passes ? top->target : NULL, *p == '{'};
  } else if (is_one_of(p, ") ] } end until") && s->depth > 0) {
    top = &s->scopes[--s->depth];
  } else if (!top->is_table && (is_one_of(p, "return") || is_equals(p))) {
    top->target = is_equals(p) ? s->before : p;
  }
  bool ends_statement = ends_value(p) && is_word(*next) && !is_one_of(next, "and or");
  if (!opens && !top->is_table && (ends_statement || is_one_of(p, ", ;"))) top->target = NULL;
  s->before = p;
  s->at = next;
}

/* `alias`: the name is a variable or function that holds the undefined value. */
static usage usage_of(const char *text, const char *name, int alias, int *scans) {
  usage found = HARMLESS;
  if (++*scans > SCANS_MAX) return found;
  for (scan s = {.before = ";", .at = skip_blank(text)}; *s.at; advance(&s)) {
    if (!same_word(s.at, name) || (!alias && is_one_of(s.before, ". :"))) continue;
    const char *after = skip_brackets(next_token(s.at)), *target = s.scopes[s.depth].target;
    if (is_assignment(after, is_one_of(s.before, "local , ;") || ends_value(s.before))) {
      if (alias || s.scopes[s.depth].is_table) continue;
      if (!is_one_of(s.before, "local")) return HARMLESS;
    }
    if (is_one_of(s.before, "if elseif while until not == ~=") ||
        is_one_of(after, "and then do == ~=") ||
        (is_one_of(after, "or") && !is_one_of(s.before, "and")))
      return HARMLESS;
    if (!target || found == RETURNED || same_word(target, name)) continue;
    bool returned = !s.scopes[s.depth].is_table &&
                    (same_word(target, "return") ||
                     (alias < ALIASES_MAX && usage_of(text, target, alias + 1, scans) == RETURNED));
    found = returned ? RETURNED : STORED;
  }
  return found;
}

static usage known_usage(lua_State *L, const char *name, int alias) {
  lua_getfield(L, lua_upvalueindex(UP_KNOWN), name);
  usage found = (usage)lua_tointeger(L, -1);
  if (!found) found = usage_of(lua_tostring(L, lua_upvalueindex(UP_TEXT)), name, alias, &(int){0});
  lua_pushinteger(L, found);
  lua_setfield(L, lua_upvalueindex(UP_KNOWN), name);
  lua_pop(L, 1);
  return found;
}

static int read_undefined(lua_State *L) {
  const char *name = sdml_word(L, 2);
  usage found = *name ? known_usage(L, name, 0) : HARMLESS;
  bool is_verdict = is_one_of(name, "keep delete compact");
  lua_Debug reader;
  if (found == HARMLESS || (found == STORED && !is_verdict)) return 0;
  if (!lua_getstack(L, 1, &reader) || !lua_getinfo(L, "nS", &reader)) return 0;
  /* What a helper returns matters only if its caller returns that in turn. */
  if (!is_verdict && reader.name && known_usage(L, reader.name, 1) != RETURNED) return 0;
  luaL_where(L, 1);
  lua_pushfstring(L, "'%s' is not defined; a string needs quotes", name);
  lua_concat(L, 2);
  /* `old and keep or "delete"` would delete everything. */
  if (is_verdict && found == RETURNED) return lua_error(L);
  lua_setfield(L, LUA_REGISTRYINDEX, *reader.what == 'm' ? AT_LOAD : IN_CALL);
  return 0;
}

void sdml_policy_check_words(lua_State *L, bool has_verdict) {
  lua_getfield(L, LUA_REGISTRYINDEX, IN_CALL);
  if (lua_isnil(L, -1)) {
    lua_pop(L, 1);
    lua_getfield(L, LUA_REGISTRYINDEX, AT_LOAD);
  } else {
    lua_pushnil(L);
    lua_setfield(L, LUA_REGISTRYINDEX, IN_CALL);
  }
  if (!has_verdict && !lua_isnil(L, -1)) lua_error(L);
  lua_pop(L, 1);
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
  lua_pushcclosure(L, read_undefined, UP_KNOWN);
  lua_setfield(L, -2, "__index");
  lua_setmetatable(L, -2);
  lua_pop(L, 1);
}
