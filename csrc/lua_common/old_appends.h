/* Passes an append with an old timestamp to lua/sediment/api/old_appends.lua. */
#ifndef SDM_LUA_COMMON_OLD_APPENDS_H
#define SDM_LUA_COMMON_OLD_APPENDS_H

#include "lua_common/sdml.h"

/* At most `now`. Tombstones do not count, since expiry and repairs backdate them. */
static inline int64_t sdml_oldest_timestamp(const sdm_record *records, size_t count, int64_t now) {
  int64_t oldest = now;
  for (const sdm_record *r = records; r < records + count; r++) {
    if (r->timestamp < oldest && r->timestamp >= 0 && r->value_size >= 0) oldest = r->timestamp;
  }
  return oldest;
}

/* For the topic at index 1. Returns the age up to which its records need no further report. It runs
** Lua code, but raises nothing, because the append has succeeded. */
int64_t sdml_report_old_append(lua_State *L, int64_t timestamp, int64_t now);

#endif
