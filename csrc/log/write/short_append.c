/* The usual append: a short record that joins others in the append buffer. Every condition here is
** at least as strict as its counterpart in append.c, which handles whatever this path declines. */
#include "base/clock.h"
#include "format/short_record.h"
#include "log/stage.h"
#include "log/write/write.h"

#define LOAD(field) atomic_load_explicit(&(field), memory_order_relaxed)

enum { FRAMING_MAX = 16 }; /* of a short record */

static bool is_acceptable(const sdm_log_config *cfg, const sdm_record *r, int64_t now) {
  if (cfg->flush_messages != INT64_MAX || (r->timestamp | now) < 0) return false;
  if (r->key_size < 0 && (cfg->cleanup_policy & SDM_POLICY_COMPACT)) return false;
  return SDM_LIKELY(r->timestamp == now) ||
         (!cfg->log_append_time && now - r->timestamp <= cfg->timestamp_before_max_ms &&
          r->timestamp - now <= cfg->timestamp_after_max_ms);
}

static bool is_healthy(const sdm_log *l, sdm_control *c) {
  uint32_t trouble = (uint32_t)LOAD(c->failed) | LOAD(c->deleted) | LOAD(c->unfinished);
  return (trouble | LOAD(c->unlinked)) == 0 && LOAD(c->incarnation) == l->incarnation;
}

static bool has_room(const sdm_log *l, const sdm_log_config *cfg, const sdm_end *e, int64_t size) {
  return size <= SDM_STAGE_CAPACITY && size <= LOAD(l->env->batch_size) &&
         size <= cfg->max_message_bytes && e->position <= cfg->segment_bytes - size;
}

/* These answers change only with the clock, the timestamp, the configs or a written batch. */
static bool may_join(const sdm_log *l, const sdm_log_config *cfg, const sdm_end *e,
                     int64_t timestamp, int64_t now) {
  if (e->staged_append_time != cfg->log_append_time) return false;
  if (cfg->log_append_time && e->staged_max_timestamp != now) return false;
  if (sdm_sub_sat(now, e->staged_since_ms) > LOAD(l->env->linger_ms)) return false;
  return !sdm_log_should_roll(e, cfg, 0, timestamp, sdm_add_sat(e->sealed_end, SDM_STAGE_BYTES),
                              now);
}

static bool may_join_cached(sdm_log *l, const sdm_log_config *cfg, uint64_t commit,
                            int64_t timestamp, int64_t now, sdm_append_cache *cache) {
  if (SDM_LIKELY(cache->log == l && cache->commit == commit && cache->now == now &&
                 cache->timestamp == timestamp)) {
    return true;
  }
  if (!may_join(l, cfg, &l->control->slots[commit & 1], timestamp, now)) return false;
  *cache = (sdm_append_cache){l, commit, now, timestamp};
  return true;
}

static int64_t add_locked(sdm_log *l, const sdm_log_config *cfg, const sdm_record *r,
                          int64_t only_at, int64_t now, sdm_append_cache *cache) {
  sdm_control *c = l->control;
  uint64_t commit = LOAD(c->commit);
  sdm_end *e = &c->slots[commit & 1];
  uint32_t count = LOAD(e->staged_count);
  int64_t used = SDM_BATCH_HEADER + (int64_t)LOAD(e->staged_bytes), offset = e->sealed_end + count;
  if (SDM_UNLIKELY(count == 0 || !is_healthy(l, c) || offset >= LOAD(c->reserved_end) ||
                   (only_at != SDM_ANY_END && only_at != offset) ||
                   !has_room(l, cfg, e, used + FRAMING_MAX + r->key_size + r->value_size) ||
                   !may_join_cached(l, cfg, commit, r->timestamp, now, cache))) {
    return SDM_DECLINED;
  }
  uint8_t *start = sdm_control_stage(c) + used;
  uint8_t *end =
      sdm_short_record_encode(start, r, count, sdm_sub_sat(r->timestamp, e->staged_timestamp));
  if (!end) return SDM_DECLINED;
  e->modified_ms = now;
  sdm_stage_publish(c, e, r, offset, start, (size_t)(end - start));
  if (LOAD(c->dirty_since_ms) < 0) atomic_store(&c->dirty_since_ms, now);
  int rc = sdm_log_check_page(l);
  return rc < 0 ? rc : offset;
}

int64_t sdm_log_append_short(sdm_log *l, const sdm_log_config *cfg, const sdm_record *r,
                             int64_t only_at, int64_t now, sdm_append_cache *cache) {
  sdm_control *c = l->control;
  bool died;
  if (SDM_UNLIKELY(r->header_count != 0 || LOAD(l->closed) || !is_acceptable(cfg, r, now)))
    return SDM_DECLINED;
  int rc = sdm_ranked_lock(&c->lock, SDM_RANK_CONTROL, l->owner, &died);
  if (rc < 0) return rc;
  if (SDM_UNLIKELY(died)) atomic_store(&c->unfinished, 1);
  int64_t offset = add_locked(l, cfg, r, only_at, now, cache);
  sdm_shared_mutex_unlock(&c->lock);
  /* Unlocking is sequentially consistent, so a reader that this load misses sees the record. */
  if (atomic_load(&c->awaited) != 0 && offset >= 0) sdm_log_tell_news(c);
  return offset;
}
