#include "lua_kafka/sheet.h"

static const char SHEET[] = "sediment.kafka.sheet";

sdkl_sheet *sdkl_sheet_check(lua_State *L, int arg) {
  sdkl_sheet *s = sdml_object_at(L, arg, SHEET);
  if (!s) luaL_argerror(L, arg, "sheet expected");
  return s;
}

static int check_slot(lua_State *L, int arg, const sdkl_sheet *s) {
  lua_Integer slot = luaL_checkinteger(L, arg);
  luaL_argcheck(L, slot >= 0 && slot < s->used, arg, "slot expected");
  return (int)slot;
}

/* A complete sheet leaves the table, and then lives only as long as its pending objects. */
static void settle(lua_State *L, int sheets, sdkl_sheet *s, int slot, int32_t partition) {
  s->partitions[slot] = partition;
  if (++s->settled < SDKL_SHEET_SLOTS) return;
  lua_pushnil(L);
  lua_rawseti(L, sheets, s->id);
}

bool sdkl_sheet_settle(lua_State *L, sdkl_sheets *s, const sdk_report *r) {
  int number = (int)(r->number - SDKL_SHEET_BASE);
  int id = number / SDKL_SHEET_SLOTS, slot = number % SDKL_SHEET_SLOTS;
  if (!s->last || s->last->id != id) {
    lua_rawgeti(L, s->all, id);
    luaL_checktype(L, -1, LUA_TTABLE);
    lua_rawgeti(L, -1, 1);
    s->last = sdkl_sheet_check(L, -1);
    lua_pop(L, 1);
    lua_replace(L, s->current);
  }
  s->last->offsets[slot] = r->offset;
  settle(L, s->all, s->last, slot, r->partition);
  lua_rawgeti(L, s->current, slot + 2);
  if (lua_isnil(L, -1)) {
    lua_pop(L, 1);
    return false;
  }
  lua_pushnil(L);
  lua_rawseti(L, s->current, slot + 2);
  return true;
}

/* core.sheet(id) -> sheet */
static int sheet_new(lua_State *L) {
  lua_Integer id = luaL_checkinteger(L, 1);
  luaL_argcheck(L, id >= 0 && id < SDKL_SHEET_BASE / SDKL_SHEET_SLOTS, 1, "id expected");
  sdkl_sheet *s = lua_newuserdata(L, sizeof *s);
  s->object = (sdml_object){.class = SHEET};
  s->id = (int)id;
  s->used = s->settled = 0;
  return 1;
}

/* core.sheet_result(sheet, slot) -> offset, partition | nothing, unless it has succeeded */
static int sheet_result(lua_State *L) {
  const sdkl_sheet *s = sdkl_sheet_check(L, 1);
  int slot = check_slot(L, 2, s);
  if (s->partitions[slot] < 0) return 0;
  sdml_pushint(L, s->offsets[slot]);
  lua_pushinteger(L, s->partitions[slot]);
  return 2;
}

/* core.sheet_fail(sheet, slot, sheets) */
static int sheet_fail(lua_State *L) {
  sdkl_sheet *s = sdkl_sheet_check(L, 1);
  luaL_checktype(L, 3, LUA_TTABLE);
  settle(L, 3, s, check_slot(L, 2, s), SDKL_FAILED);
  return 0;
}

/* core.sheet_progress(sheet) -> the used slots, the first one in flight or else that count */
static int sheet_progress(lua_State *L) {
  const sdkl_sheet *s = sdkl_sheet_check(L, 1);
  int slot = 0;
  while (slot < s->used && s->partitions[slot] != SDKL_IN_FLIGHT) slot++;
  lua_pushinteger(L, s->used);
  lua_pushinteger(L, slot);
  return 2;
}

void sdkl_open_sheet(lua_State *L) {
  static const luaL_Reg functions[] = {{"sheet", sheet_new},
                                       {"sheet_result", sheet_result},
                                       {"sheet_fail", sheet_fail},
                                       {"sheet_progress", sheet_progress},
                                       {NULL, NULL}};
  sdml_functions(L, functions);
  sdml_set_int(L, "SHEET_SLOTS", SDKL_SHEET_SLOTS);
  sdml_set_int(L, "SHEET_BASE", SDKL_SHEET_BASE);
}
