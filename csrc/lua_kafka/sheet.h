/* The results of consecutive asynchronous appends (lua/sediment/kafka/sheets.lua). */
#ifndef SDM_LUA_KAFKA_SHEET_H
#define SDM_LUA_KAFKA_SHEET_H

#include "kafka/pipeline.h"
#include "lua_kafka/sdkl.h"

/* A record's number is SDKL_SHEET_BASE + id * SDKL_SHEET_SLOTS + slot. Lower ones are places. */
enum { SDKL_SHEET_SLOTS = 256, SDKL_SHEET_BASE = 1 << 29 };
enum { SDKL_IN_FLIGHT = -1, SDKL_FAILED = -2 };

typedef struct sdkl_sheet {
  sdml_object object;
  int id, used, settled;
  int32_t partitions[SDKL_SHEET_SLOTS]; /* or one of the two states */
  int64_t offsets[SDKL_SHEET_SLOTS];
} sdkl_sheet;

sdkl_sheet *sdkl_sheet_check(lua_State *L, int arg);

typedef struct sdkl_sheets {
  int all, current; /* stack indexes: the sheets by id, and the one that was last used */
  sdkl_sheet *last; /* starts as NULL */
} sdkl_sheets;

/* Stores a success in its sheet. Returns whether it has pushed the record's on_done. It runs no
** Lua code. */
bool sdkl_sheet_settle(lua_State *L, sdkl_sheets *s, const sdk_report *r);

void sdkl_open_sheet(lua_State *L); /* adds to the module */

#endif
