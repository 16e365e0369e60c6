#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "catalog/defaults.h"
#include "log/reserve.h"
#include "tier/partition.h"
#include "tier/tier.h"
#include "tier/versioning.h"

enum { CLOSING_PATIENCE_MS = 3000 };

static const sdm_topic_entry *find_live(const sdm_tier_session *t, const sdm_uuid *id) {
  for (size_t i = 0; i < t->topic_count; i++) {
    const sdm_topic_entry *e = &t->topics[i];
    if (e->state == SDM_TOPIC_LIVE && memcmp(&e->id, id, sizeof *id) == 0) return e;
  }
  return NULL;
}

static void sync_topic(sdm_tier_session *t, const sdm_topic_entry *e, sdm_failure *first) {
  for (size_t i = 0; i < t->record.count; i++) {
    const sdm_tier_topic *known = &t->record.topics[i];
    if (known->deleting && memcmp(&known->id, &e->id, sizeof e->id) == 0) return;
  }
  for (int32_t p = 0; p < e->partitions && !atomic_load(&t->store->env.stopping); p++) {
    sdm_log *l = NULL;
    int rc = sdm_store_log(t->store, e, p, t->now, &l);
    if (rc == 0) rc = sdm_tier_sync_partition(t, e, l);
    if (rc != SDM_UNKNOWN_TOPIC) sdm_failure_note(first, rc);
    if (rc == SDM_TIMEOUT) sdm_failure_note(&t->outage, rc);
    sdm_log_unref(l);
  }
}

static int run_round(sdm_tier_session *t) {
  sdm_failure first = {0};
  for (size_t i = t->record.count; i-- > 0;) {
    const sdm_topic_entry *e = find_live(t, &t->record.topics[i].id);
    if (e && sdm_topic_is_tiered(e) && !t->record.topics[i].deleting) continue;
    sdm_failure_note(&first, sdm_tier_delete_topic(t, i, e));
  }
  for (size_t i = 0; i < t->topic_count; i++) {
    if (sdm_topic_is_tiered(&t->topics[i])) sync_topic(t, &t->topics[i], &first);
  }
  sdm_tier_save_versioning(t->store);
  sdm_reserve_keep(&t->store->env);
  return sdm_failure_tell(&first);
}

int sdm_tier_round(sdm_store *s, sdm_round_kind kind, int64_t now) {
  sdm_tier_session t;
  sdm_patience patience = {kind == SDM_ROUND_CLOSING ? CLOSING_PATIENCE_MS : INT64_MAX, false};
  bool thorough = kind == SDM_ROUND_THOROUGH;
  if (!sdm_store_has_tier(s)) return 0;
  int rc = sdm_tier_session_begin(&t, s, thorough, now);
  t.thorough = thorough;
  if (!thorough) t.objects.patience = &patience;
  if (rc == 0) rc = run_round(&t);
  sdm_tier_session_end(&t);
  return rc;
}
