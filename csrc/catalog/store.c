/* The basic operations of an open store. */
#include "catalog/store.h"

#include "base/clock.h"
#include "base/mem.h"
#include "catalog/membership.h"
#include "log/journal/page.h"
#include "log/offsets.h"

/* ---- may we? ---- */

int sdm_store_reject(const sdm_store *s) {
  if (s->fork_count != sdm_fork_count()) return sdm_fail(SDM_FORKED, "the store was opened before fork; reopen it in the child process");
  if (atomic_load(&s->closed)) return sdm_fail(SDM_CLOSED, "the store is closed");
  return sdm_fail(SDM_READONLY, "the store %s was opened read-only", s->env.root);
}

bool sdm_store_readonly(const sdm_store *s) { return !s->env.writable; }

void sdm_store_saw(sdm_store *s, int64_t now) { atomic_store_explicit(&s->last_now, now, memory_order_relaxed); }

int64_t sdm_store_now(sdm_store *s) { return s->wall_clock ? sdm_wall_ms() : atomic_load(&s->last_now); }

sdm_options sdm_store_copy_options(sdm_store *s) {
  sdm_mutex_lock(&s->lock);
  sdm_options o = s->options;
  sdm_mutex_unlock(&s->lock);
  return o;
}

void sdm_store_id(sdm_store *s, char text[SDM_UUID_TEXT + 1]) {
  sdm_mutex_lock(&s->lock);
  sdm_uuid_encode(&s->topics.store_id, text);
  sdm_mutex_unlock(&s->lock);
}

int sdm_draw_id(sdm_uuid *out) {
  int rc = sdm_random(out->bytes, sizeof out->bytes);
  out->bytes[6] = (uint8_t)((out->bytes[6] & 0x0f) | 0x40);       /* a version 4 UUID, as Kafka draws them; never all zero, */
  out->bytes[8] = (uint8_t)((out->bytes[8] & 0x3f) | 0x80);
  out->bytes[0] &= 0x7f;                                          /* and its text never begins with a dash */
  return rc;
}

/* ---- memory ---- */

sdm_store *sdm_store_ref(sdm_store *s) {
  atomic_fetch_add_explicit(&s->refs, 1, memory_order_relaxed);
  return s;
}

void sdm_store_unref(sdm_store *s) {
  if (!s || atomic_fetch_sub_explicit(&s->refs, 1, memory_order_acq_rel) != 1) return;
  for (size_t i = 0; i < s->log_count; i++) sdm_log_unref(s->logs[i].log);
  sdm_free(s->logs);
  sdm_journal_unmap(&s->env);
  sdm_offsets_forget(&s->env);
  sdm_topics_free(&s->topics);
  sdm_buf_free(&s->owned_ids);
  sdm_buf_free(&s->found_views);
  sdm_membership_free(s);
  sdm_remote_unref(s->env.remote);
  sdm_fs_unref(s->pinned);
  sdm_mutex_destroy(&s->lock);
  if (s->fork_count == sdm_fork_count()) sdm_commit_cache_clear(&s->commits);      /* A fork may have interrupted an update. */
  sdm_mutex_destroy(&s->commits_lock);
  sdm_throttle_destroy(&s->throttle);
  sdm_free(s->env.root);
  sdm_free(s->latest_path);
  sdm_free(s);
}
