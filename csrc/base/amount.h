/* Parses counts, durations and sizes as people type them: "604,800,000", "1h 30min", "1.5 GiB". */
#ifndef SDM_BASE_AMOUNT_H
#define SDM_BASE_AMOUNT_H

#include <stdbool.h>
#include <stdint.h>

typedef enum sdm_rule_unit { SDM_UNIT_NONE, SDM_UNIT_MS, SDM_UNIT_BYTES } sdm_rule_unit;

typedef struct sdm_amount {
  int64_t value;         /* in milliseconds or bytes; saturates at 2^63-1 */
  const char *ambiguity; /* after a failure: both readings, or NULL if there is none */
} sdm_amount;

/* A number without a unit is multiplied by `bare_factor`. */
bool sdm_amount_parse(const char *text, sdm_rule_unit kind, int64_t bare_factor, sdm_amount *out);

/* The kind of quantity that a word such as "hours" or "mb" measures. */
sdm_rule_unit sdm_amount_unit_kind(const char *word);

#endif
