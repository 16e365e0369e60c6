/* Which kinds of cleanup a topic's configs ask for. */
#ifndef SDM_LOG_CLEANUP_POLICY_H
#define SDM_LOG_CLEANUP_POLICY_H

#include "log/log_config.h"

static inline bool sdm_is_compacted(const sdm_log_config *c) {
  return c->cleanup_policy & SDM_POLICY_COMPACT;
}

/* Whether the cleaner visits the topic. An event topic's own script may have a key function. */
static inline bool sdm_is_cleaned(const sdm_log_config *c) {
  return sdm_is_compacted(c) || (c->sets_script && !c->remote_enable);
}

#endif
