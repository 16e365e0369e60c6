/* Appends that are not waited for: what lua/sediment/kafka/append_async.lua is made of. */
#include "lua_kafka/sheet.h"

static int hand_over(lua_State *L, sdkl_topic *t, int64_t now, uint32_t number) {
  sdm_record r;
  sdk_record record;
  sdml_append_options o = { .partition = SDM_ANY_PARTITION, .async = true, .size_limit = sdkl_size_limit, .target = t };
  int rc = sdml_gather_one(L, &t->gathered, now, &r, &o);
  if (rc == 0) rc = sdkl_writable(t->store);
  if (rc == 0) rc = sdkl_record_of(t, &r, o.partition, &record);
  return rc == 0 ? sdk_pipeline_add(t->store->client, t->name, &record, number) : rc;
}

/* core.begin(topic, key, value, options, number) -> how many reports are there to be taken | nil, message, code. The arguments are append's, and on_done among
** the options; the number is what the report will have. */
int sdkl_begin(lua_State *L) {
  int64_t now;
  uint32_t number = (uint32_t)lua_tointeger(L, 5);
  lua_settop(L, 4);
  sdkl_topic *t = sdkl_timed_topic(L, &now);
  int rc = number < SDKL_SHEET_BASE ? hand_over(L, t, now, number) : sdm_fail(SDM_BUSY, "append_async: too many appends are in flight");
  if (rc < 0) return sdml_fail(L, rc);
  lua_pushinteger(L, (lua_Integer)sdk_pipeline_reports(t->store->client));
  return 1;
}

static bool has_room(const sdkl_sheet *s) { return s && s->used < SDKL_SHEET_SLOTS; }

enum { ARG_SLOTS = 5, ARG_SHEET, ARG_ON_DONE, ARG_REPORTS };
enum { OPEN_FIELD = lua_upvalueindex(1) }; /* "open", which LuaJIT would hash for each use */

/* The caller may be compiled code, in which a finalizer can run between any two assignments and
** take the record's report. No finalizer runs between handing the record over and this. */
static void note_in_flight(lua_State *L, int slot) {
  lua_pushvalue(L, OPEN_FIELD);
  lua_gettable(L, ARG_REPORTS);
  lua_Integer open = lua_tointeger(L, -1);
  lua_pushvalue(L, OPEN_FIELD);
  lua_pushinteger(L, open + 1);
  lua_settable(L, ARG_REPORTS);
  if (!lua_toboolean(L, ARG_ON_DONE)) return;
  luaL_checktype(L, ARG_SHEET, LUA_TTABLE);
  lua_pushvalue(L, ARG_ON_DONE);
  lua_rawseti(L, ARG_SHEET, slot + 2);
}

/* core.begin_in_sheet(topic, key, value, options, slots or false, sheet, on_done, reports)
**   -> slot | nil, message, code | false and the number of reports, if the sheet has no room */
static int begin_in_sheet(lua_State *L) {
  int64_t now = 0;
  sdkl_sheet *s = lua_toboolean(L, ARG_SLOTS) ? sdkl_sheet_check(L, ARG_SLOTS) : NULL;
  sdkl_topic *t = has_room(s) ? sdkl_timed_topic(L, &now) : sdkl_topic_self(L);
  if (!has_room(s)) {                     /* The clock may have filled it. */
    lua_pushboolean(L, 0);
    lua_pushinteger(L, sdkl_is_here(t->store) ? (lua_Integer)sdk_pipeline_reports(t->store->client) : 0);
    return 2;
  }
  int slot = s->used, rc = hand_over(L, t, now, (uint32_t)(SDKL_SHEET_BASE + s->id * SDKL_SHEET_SLOTS + slot));
  if (rc < 0) return sdml_fail(L, rc);
  s->partitions[s->used++] = SDKL_IN_FLIGHT;
  note_in_flight(L, slot);
  lua_pushinteger(L, slot);
  return 1;
}

/* core.pcall(f, ...) is pcall for a C function, with its first three results. LuaJIT continues a
** trace after a call of this, but not after a C function that its own pcall has called. */
static int protected_call(lua_State *L) {
  luaL_checkany(L, 1);
  int status = lua_pcall(L, lua_gettop(L) - 1, 3, 0);
  lua_pushboolean(L, status == 0);
  lua_insert(L, 1);
  return lua_gettop(L);
}

void sdkl_open_pipeline(lua_State *L) {
  lua_pushliteral(L, "open");
  lua_pushcclosure(L, begin_in_sheet, 1);
  lua_setfield(L, -2, "begin_in_sheet");
  lua_pushcfunction(L, protected_call);
  lua_setfield(L, -2, "pcall");
}

/* ---- reports ---- */

enum { FIELDS = 3, AT_ONCE = 1024 };

/* A failure that many records have in common is asked about once. */
typedef struct failure {
  sdk_report of;                          /* .err is 0 before there was one */
  int message, code;                      /* stack indexes */
} failure;

static bool is_known(const failure *f, const sdk_report *r) {
  return !r->err || (r->err == f->of.err && r->partition == f->of.partition && r->topic == f->of.topic && r->maybe == f->of.maybe);
}

static void ask_about(lua_State *L, sdk_client *c, const sdk_report *r, failure *f) {
  f->of = *r;
  int code = sdk_report_fail(c, r);
  sdml_push_message(L);
  lua_replace(L, f->message);
  lua_pushstring(L, sdm_code_name(code));
  lua_replace(L, f->code);
}

static void push_result(lua_State *L, const sdk_report *r, const failure *f) {
  if (r->err) {
    lua_pushvalue(L, f->message);
    lua_pushvalue(L, f->code);
  } else {
    sdml_pushint(L, r->offset);
    lua_pushinteger(L, r->partition);
  }
}

/* A new text may run a finalizer, which may raise, take reports, close the store: so it is made while none is taken, and the list is the caller's again before
** the next. What sets the fields of the list, which are there, runs nothing. */
static int push_reports(lua_State *L, sdkl_store *s) {
  sdk_report r;
  int n = 0, in_sheets = 0;
  sdkl_sheets sheets = { .all = 5, .current = 8 };
  bool more;
  failure f = { .message = 6, .code = 7 };
  lua_settop(L, 8);
  while ((more = s->client && sdk_pipeline_peek(s->client, &r)) && n < FIELDS * AT_ONCE) {
    if (!is_known(&f, &r)) {
      if (n + in_sheets > 0) break;
      ask_about(L, s->client, &r, &f);
      continue;
    }
    sdk_pipeline_next(s->client, &r);
    if (r.err || r.number < SDKL_SHEET_BASE) {
      lua_pushinteger(L, r.err && r.maybe ? -(lua_Integer)r.number : (lua_Integer)r.number);
    } else if (!sdkl_sheet_settle(L, &sheets, &r)) {
      in_sheets++;
      continue;
    }
    lua_rawseti(L, 2, n + 1);
    push_result(L, &r, &f);
    lua_rawseti(L, 2, n + 3);
    lua_rawseti(L, 2, n + 2);
    n += FIELDS;
  }
  lua_pushinteger(L, n);
  lua_pushboolean(L, more);
  lua_pushinteger(L, in_sheets);
  return 3;
}

/* core.reports(store, list, ms, hurry, sheets) -> how many fields of the list were set, whether there are more, how many successes went only to their sheets | nil, message, code. Of each report three: its number;
** offset and partition, or message and code. In its place, a success in a sheet has its on_done. The number is negated if a failed record may be in the log.
** The list has 3072 fields. Waits so long at most if there is none, or with hurry until nothing is under way. */
int sdkl_reports(lua_State *L) {
  sdkl_store *s = sdkl_store_check(L, 1);
  luaL_checktype(L, 2, LUA_TTABLE);
  luaL_checktype(L, 5, LUA_TTABLE);
  int ms = (int)sdml_int(L, 3, 3, "ms"), rc = sdkl_usable(s);
  if (rc < 0) return sdml_fail(L, rc);
  sdk_pipeline_poll(s->client, ms, lua_toboolean(L, 4) != 0);
  return push_reports(L, s);
}

/* core.give_up(store): what is under way is reported as given up */
int sdkl_give_up(lua_State *L) {
  sdkl_store *s = sdkl_store_check(L, 1);
  if (sdkl_is_here(s)) sdk_pipeline_give_up(s->client);
  return 0;
}
