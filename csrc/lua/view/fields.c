/* Shortens a row of JSON to the members that a view names in `fields` (job/view/fields.lua).
**
** The ordinary decoder then reads the short text, so a member has the same value with and without
** `fields`. The other members are checked too. Any text that the decoder might reject is declined,
** and decoded whole. */
#include "lua/view/ledger.h"
#include "serde/json_scan.h"

typedef struct selection {
  const sdml_items *names;
  bool has_escapes;
  char *out; /* It has room for the whole text. */
} selection;

static bool is_declared(const selection *s, const sdm_json_member *m) {
  sdml_bytes name = {m->name + 1, (size_t)(m->name_end - m->name) - 2};
  if (s->has_escapes && memchr(name.data, '\\', name.size)) {
    const char *end = sdm_json_unquote(s->out, m->name, m->name_end);
    if (!end) return false;
    name = (sdml_bytes){s->out, (size_t)(end - s->out)};
  }
  return sdml_items_find(s->names, name) != nullptr;
}

static void copy_if_declared(void *context, const sdm_json_member *m) {
  selection *s = context;
  if (!is_declared(s, m)) return;
  s->out = mempcpy(s->out, m->name, (size_t)(m->value_end - m->name));
  *s->out++ = ',';
}

/* Whether a \u escape begins at `p`, whose first digit is D and whose second is one of `digits`. */
static bool is_surrogate(const char *p, const char *digits) {
  return p[0] == '\\' && p[1] == 'u' && (p[2] | 0x20) == 'd' && strchr(digits, p[3] | 0x20);
}

/* The scanner accepts half of a pair, but the decoder does not. The text must be valid JSON. */
static bool has_lone_surrogate(const char *p, const char *end) {
  enum { ESCAPE = 6 };
  for (; (p = memchr(p, '\\', (size_t)(end - p))); p += 2) {
    if (is_surrogate(p, "cdef")) return true;
    if (!is_surrogate(p, "89ab")) continue;
    p += ESCAPE;
    if (!is_surrogate(p, "cdef")) return true;
  }
  return false;
}

sdml_bytes sdml_select_fields(lua_State *L, ledger *l, sdml_bytes text) {
  const char *p = sdm_json_skip_space(text.data), *end = text.data + text.size;
  if (*p != '{') return NONE;
  l->selected.size = 0;
  char *start = sdml_extend(L, &l->selected, text.size + 1);
  *start = '{';
  selection s = {&l->fields, memchr(text.data, '\\', text.size) != nullptr, start + 1};
  sdm_json_scanner scanner = {.end = end, .visit = copy_if_declared, .context = &s};
  const char *after = sdm_json_scan(&scanner, p);
  if (!after || sdm_json_skip_space(after) != end) return NONE;
  if (s.has_escapes && has_lone_surrogate(p, end)) return NONE;

  if (s.out[-1] == ',') s.out--;
  *s.out++ = '}';
  *s.out = '\0';
  return (sdml_bytes){start, (size_t)(s.out - start)};
}

/* ledger:declare_field(name) */
static int declare_field(lua_State *L) {
  sdml_items_add(L, &self(L)->fields, sdml_check_bytes(L, 2));
  return 0;
}

/* ledger:select_fields(text) -> the text of an object with only the declared members | nothing */
static int select_fields(lua_State *L) {
  sdml_bytes selected = sdml_select_fields(L, self(L), sdml_check_bytes(L, 2));
  if (!selected.data) return 0;
  lua_pushlstring(L, selected.data, selected.size);
  return 1;
}

const luaL_Reg sdml_fields_methods[] = {
    {"declare_field", declare_field}, {"select_fields", select_fields}, {0}};
