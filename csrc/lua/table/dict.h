/* The short paths of resty.sediment.dict. */
#ifndef SDM_LUA_TABLE_DICT_H
#define SDM_LUA_TABLE_DICT_H

#include "lua/table/map.h"

enum { SDML_DICT_BYTES = 8192 };
enum { SDML_DICT_ABSENT = -1, SDML_DICT_DECLINED = -2, SDML_DICT_NUMBER = -3 };

typedef struct sdml_dict { /* direct.lua declares it too */
  double max_keys, stale_ms;
  double number, flags; /* results, like the rest */
  sdml_written written;
  uint8_t bytes[SDML_DICT_BYTES];
} sdml_dict;

/* Returns the size of a string, or one of the negative results above. */
int sdml_ffi_dict_get(sdml_map *m, const char *key, int key_size, sdml_dict *d);

/* These return 1 if they appended, 0 if they decline, or an error. `ms` is 0 for no expiry, and
** `init` is NaN if the key must exist. */
int sdml_ffi_dict_set(sdml_map *m, const char *key, int key_size, int kind, const char *payload,
                      int size, double ms, int flags, sdml_dict *d);
int sdml_ffi_dict_incr(sdml_map *m, const char *key, int key_size, double step, double init,
                       double ms, sdml_dict *d);

#endif
