/* Exclusive access to a store's tier, and the checks that protect it from copies of the store. */
#ifndef SDM_TIER_SESSION_H
#define SDM_TIER_SESSION_H

#include "catalog/store.h"
#include "tier/record.h"

#define SDM_TIER_POLICY "sediment.policy"

typedef struct sdm_tier_session {
  sdm_store *store;
  sdm_objects objects;
  sdm_file *lock; /* No other lock is held during a request. */
  sdm_tier_record record;
  sdm_topic_entry *topics; /* as of the time when the lock was taken */
  size_t topic_count;
  sdm_saved_defaults defaults;
  int64_t now;
  bool thorough;
  sdm_failure outage; /* once set, later partitions fail without trying */
} sdm_tier_session;

/* End the session even if this fails. */
int sdm_tier_session_begin(sdm_tier_session *t, sdm_store *s, bool wait, int64_t now);
void sdm_tier_session_end(sdm_tier_session *t);
int sdm_tier_save_record(sdm_tier_session *t);

typedef enum sdm_tier_access { SDM_TIER_UPDATE, SDM_TIER_UPLOAD, SDM_TIER_DELETE } sdm_tier_access;

/* Checks the role and the tier's marker. Call it before each series of changes to the tier. */
int sdm_tier_authorize(sdm_tier_session *t, sdm_tier_access access);

static inline bool sdm_topic_is_tiered(const sdm_topic_entry *e) {
  return e->state == SDM_TOPIC_LIVE && sdm_config_is_tiered(&e->config);
}

#endif
