/* Lets periodic work skip a partition that has not changed, until its next deadline. */
#ifndef SDM_LOG_IDLE_H
#define SDM_LOG_IDLE_H

#include "log/log.h"

/* Call it before looking for work, so that a concurrent change ends the idle period. The period is
** empty until the caller sets until_ms. */
static inline sdm_idle sdm_idle_begin(const sdm_log *l, int64_t now) {
  return (sdm_idle){.generation = l->control->generation,
                    .log_start = l->control->log_start,
                    .log_end = l->control->log_end,
                    .config_version = l->config_version,
                    .from_ms = now,
                    .until_ms = now};
}

static inline bool sdm_is_idle(const sdm_log *l, const sdm_idle *idle, int64_t now) {
  return now >= idle->from_ms && now < idle->until_ms && idle->log_end == l->control->log_end &&
         idle->generation == l->control->generation && idle->log_start == l->control->log_start &&
         idle->config_version == l->config_version;
}

#endif
