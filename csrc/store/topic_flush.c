/* Hands a topic's flushes and deletions of records to the store's flusher thread. */
#include "store/flusher.h"
#include "store/topic.h"

int sdm_store_flusher(sdm_store *s, sdm_flusher **out) {
  sdm_mutex_lock(&s->lock);
  int rc = s->flusher ? 0 : sdm_flusher_start(s, &s->flusher);
  *out = s->flusher;
  sdm_mutex_unlock(&s->lock);
  return rc;
}

int sdm_topic_flush_begin(sdm_topic *t, int32_t partition, int64_t now, uint64_t *ticket) {
  return sdm_topic_delete_begin(t, partition, 0, now, ticket);
}

int sdm_topic_delete_begin(sdm_topic *t, int32_t partition, int64_t before, int64_t now,
                           uint64_t *ticket) {
  sdm_flusher *f;
  sdm_log *l;
  int rc = sdm_topic_log(t, partition, now, &l);
  if (rc == 0) rc = sdm_log_check_writable(l);
  if (rc == 0) rc = sdm_store_flusher(t->store, &f);
  return rc == 0 ? sdm_flusher_begin(f, l, before, now, ticket) : rc;
}

int sdm_topic_flush_poll(sdm_topic *t, int32_t partition, uint64_t ticket, int64_t *durable) {
  return sdm_topic_flush_wait(t, partition, ticket, 0, durable);
}

int sdm_topic_flush_wait(sdm_topic *t, int32_t partition, uint64_t ticket, int64_t timeout_ms,
                         int64_t *durable) {
  sdm_flusher *f;
  sdm_log *l;
  int rc = sdm_topic_log(t, partition, atomic_load(&t->store->last_now), &l);
  if (rc == 0) rc = sdm_log_check_writable(l);
  if (rc == 0) rc = sdm_store_flusher(t->store, &f);
  if (rc == 0) rc = sdm_flusher_wait(f, l, ticket, timeout_ms);
  if (rc == 1) *durable = atomic_load(&l->control->durable_end);
  return rc;
}

int sdm_store_flush_journal_begin(sdm_store *s, uint64_t *ticket) {
  sdm_flusher *f;
  int rc = sdm_store_check_writable(s);
  if (rc == 0) rc = sdm_store_flusher(s, &f);
  return rc == 0 ? sdm_flusher_begin(f, NULL, 0, 0, ticket) : rc;
}

int sdm_store_flush_journal_poll(sdm_store *s, uint64_t ticket) {
  sdm_flusher *f;
  int rc = sdm_store_check_writable(s);
  if (rc == 0) rc = sdm_store_flusher(s, &f);
  return rc == 0 ? sdm_flusher_wait(f, NULL, ticket, 0) : rc;
}
