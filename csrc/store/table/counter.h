/* The usual incr: small integers in a shared table of one partition. It declines everything else,
** which lua/sediment/table/atomic.lua then handles or rejects. */
#ifndef SDM_STORE_TABLE_COUNTER_H
#define SDM_STORE_TABLE_COUNTER_H

#include "store/table/update.h"

typedef struct sdm_table_increment {
  const void *key;
  size_t key_size;
  double step, init; /* init is NaN if the key must exist */
  double ttl_ms;     /* of a new key, or 0 */
  int64_t sum, offset;
  int status; /* of the table's step after the append */
} sdm_table_increment;

/* Returns 1 if it appended the sum, 0 if it declines, or an error. */
int sdm_table_incr(sdm_table *t, sdm_topic *topic, sdm_table_increment *c, int64_t now);

#endif
