/* Lists of entries that may not fit into memory; command/store/spool.lua describes them. */
#ifndef SDM_LUA_BULK_SPOOL_H
#define SDM_LUA_BULK_SPOOL_H

#include "lua/local.h"

typedef struct sdml_spool sdml_spool;

enum { SDML_SPOOL_NUMBERS = 3 };

typedef struct sdml_spool_entry {
  const char *key, *value; /* the value may be NULL */
  size_t key_size, value_size;
  int64_t numbers[SDML_SPOOL_NUMBERS];
} sdml_spool_entry;

/* Raises an error unless it is open. */
sdml_spool *sdml_spool_check(lua_State *L, int index);

size_t sdml_spool_buckets(const sdml_spool *s);
void sdml_spool_rewind(sdml_spool *s, size_t index);

/* A failure of these two raises an error object with the code "temporary_file". */
void sdml_spool_add(lua_State *L, sdml_spool *s, const sdml_spool_entry *e);

/* Returns false at the end of the bucket. The entry is valid until the next call. */
bool sdml_spool_next(lua_State *L, sdml_spool *s, sdml_spool_entry *e);

#endif
