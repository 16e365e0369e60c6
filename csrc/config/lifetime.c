#include "config/lifetime.h"

#include <string.h>

typedef enum order { UNRELATED, LARGER, LARGER_OR_NEGATIVE, FEWER_BITS, EQUAL_TEXT } order;

static order order_of(size_t i) {
  static const struct {
    const char *name;
    order keeps_more;
  } ORDERS[] = {
      {"cleanup.policy", FEWER_BITS},          {"delete.retention.ms", LARGER},
      {"max.compaction.lag.ms", LARGER},       {"min.compaction.lag.ms", LARGER},
      {"policy.script", EQUAL_TEXT},           {"remote.log.delete.on.disable", FEWER_BITS},
      {"retention.bytes", LARGER_OR_NEGATIVE}, {"retention.ms", LARGER_OR_NEGATIVE},
  };
  sdm_described row;
  sdm_config_describe(NULL, NULL, i, &row);
  for (size_t k = 0; k < sizeof ORDERS / sizeof *ORDERS; k++) {
    if (strcmp(row.name, ORDERS[k].name) == 0) return ORDERS[k].keeps_more;
  }
  return UNRELATED;
}

bool sdm_config_limits_lifetime(size_t i) { return order_of(i) != UNRELATED; }

bool sdm_config_outlasts(const sdm_config_set *a, const sdm_config_set *b, size_t i) {
  int64_t x = sdm_config_integer(a, i), y = sdm_config_integer(b, i);
  switch (order_of(i)) {
  case LARGER: return x >= y;
  case LARGER_OR_NEGATIVE: return x < 0 || (y >= 0 && x >= y);
  case FEWER_BITS: return (x & ~y) == 0;
  case EQUAL_TEXT: return strcmp(a->policy_script, b->policy_script) == 0;
  default: return true;
  }
}

void sdm_config_extend(sdm_config_set *set, const sdm_config_set *other, size_t i) {
  if (sdm_config_outlasts(other, set, i)) {
    sdm_config_copy_row(set, other, i);
  } else if (order_of(i) == FEWER_BITS && !sdm_config_outlasts(set, other, i)) {
    set->integer[i] = sdm_config_integer(set, i) & sdm_config_integer(other, i);
    set->has[i] = true;
  }
}
