/* The usual append: a short record that joins others in the append buffer. Every condition here is
** at least as strict as its counterpart in append.c, which handles whatever this path declines. */
#include "base/assert.h"
#include "base/clock.h"
#include "format/short_record.h"
#include "log/stage.h"
#include "log/write/write.h"
#include "log/write/writers.h"
#include "os/mapping.h"

#define LOAD(field) atomic_load_explicit(&(field), memory_order_relaxed)

enum { FRAMING_MAX = 16, RECORDS_MAX = SDM_STAGE_BYTES / 7 };

bool sdm_appender_prepare(sdm_appender *a, sdm_log *l, const sdm_log_config *cfg, int64_t timestamp,
                          int64_t now) {
  if (cfg->flush_messages != INT64_MAX || (timestamp | now) < 0) return false;
  if (timestamp != now && (cfg->log_append_time || now - timestamp > cfg->timestamp_before_max_ms ||
                           timestamp - now > cfg->timestamp_after_max_ms)) {
    return false;
  }
  *a = (sdm_appender){.log = l, .cfg = cfg, .timestamp = timestamp, .now = now};
  sdm_writers_join(l);
  sdm_log_probe_observers(l, now);
  return true;
}

/* What this checks stays true until the buffer is written, which changes the commit number, or
** until `room` is used up. */
__attribute__((noinline)) static bool join_buffer(sdm_appender *a) {
  const sdm_log_config *cfg = a->cfg;
  sdm_control *c = a->log->control;
  sdm_end *e = sdm_control_end(c);
  int64_t last = sdm_add_sat(e->sealed_end, RECORDS_MAX);
  if (LOAD(e->staged_count) == 0 || last >= LOAD(c->reserved_end)) return false;
  if (e->staged_append_time != cfg->log_append_time) return false;
  if (cfg->log_append_time && e->staged_max_timestamp != a->now) return false;
  if (sdm_sub_sat(a->now, e->staged_since_ms) > LOAD(a->log->env->linger_ms)) return false;
  if (sdm_log_should_roll(e, cfg, 0, a->timestamp, last, a->now)) return false;
  a->room = sdm_min(sdm_min(SDM_STAGE_CAPACITY, LOAD(a->log->env->batch_size)),
                    sdm_min(cfg->max_message_bytes, cfg->segment_bytes - e->position)) -
            SDM_BATCH_HEADER - FRAMING_MAX;
  int64_t used = LOAD(e->staged_bytes);
  size_t span = sdm_mapping_safe_span(sdm_control_stage(c) + SDM_BATCH_HEADER + used);
  a->room = sdm_min(a->room, used + (int64_t)span - FRAMING_MAX);
  a->timestamp_delta = sdm_sub_sat(a->timestamp, e->staged_timestamp);
  a->end = e;
  a->commit = LOAD(c->commit);
  return true;
}

/* Whether append.c would add the record to this buffer too. It leaves out the store's linger time
** and batch size, which another thread may have changed. */
static bool general_path_agrees(const sdm_appender *a, sdm_record r, int64_t offset, int64_t size) {
  const sdm_log_config *cfg = a->cfg;
  int64_t capacity = sdm_min(SDM_STAGE_CAPACITY, cfg->max_message_bytes);
  r.offset = offset;
  return r.timestamp == a->timestamp && sdm_log_check_record(cfg, &r, a->now) == 0 &&
         size == (int64_t)sdm_record_size(&r, a->end->sealed_end, a->end->staged_timestamp) &&
         sdm_stage_fits(a->end, &r, size, cfg->log_append_time, capacity, a->now, INT64_MAX) &&
         !sdm_log_should_roll(a->end, cfg, size, r.timestamp, offset, a->now) &&
         offset < LOAD(a->log->control->reserved_end);
}

SDM_INLINE int64_t add_locked(sdm_appender *a, sdm_control *c, const sdm_record *r,
                              int64_t only_at) {
  if (SDM_UNLIKELY((uint32_t)LOAD(c->failed) | LOAD(c->deleted) | LOAD(c->unfinished) |
                   LOAD(c->unlinked)))
    return SDM_DECLINED;
  if (SDM_UNLIKELY(sdm_log_check_page(a->log) < 0)) return SDM_DECLINED;
  if (SDM_UNLIKELY(!a->end || a->commit != LOAD(c->commit)) && !join_buffer(a)) return SDM_DECLINED;
  sdm_end *e = a->end;
  int64_t used = LOAD(e->staged_bytes), count = LOAD(e->staged_count),
          offset = e->sealed_end + count;
  if (SDM_UNLIKELY(used + r->key_size + r->value_size + r->headers_size > a->room)) {
    a->end = NULL;
    return SDM_DECLINED;
  }
  if (only_at != SDM_ANY_END && only_at != offset) return SDM_DECLINED;
  /* A process that closes the store withdraws the reservation without writing the buffer. */
  if (SDM_UNLIKELY(offset >= LOAD(c->reserved_end))) return SDM_DECLINED;
  uint8_t *start = sdm_control_stage(c) + SDM_BATCH_HEADER + used;
  uint8_t *end = sdm_short_record_encode(start, r, (uint64_t)count, a->timestamp_delta);
  if (SDM_UNLIKELY(!end)) return SDM_DECLINED;
  SDM_ASSERT(general_path_agrees(a, *r, offset, end - start));
  /* The next record's checksum waits for its stores, so their cache lines are fetched now. */
  __builtin_prefetch(end + 128, 1);
  __builtin_prefetch(end + 192, 1);
  if (a->now > e->modified_ms) e->modified_ms = a->now;
  sdm_stage_publish(c, e, r, offset, start, (size_t)(end - start));
  if (SDM_UNLIKELY(LOAD(c->dirty_since_ms) < 0)) atomic_store(&c->dirty_since_ms, a->now);
  int rc = sdm_log_check_page(a->log);
  return rc < 0 ? rc : offset;
}

int64_t sdm_appender_append(sdm_appender *a, const sdm_record *r, int64_t only_at) {
  sdm_control *c = a->log->control;
  bool died;
  if (r->key_size < 0 && (a->cfg->cleanup_policy & SDM_POLICY_COMPACT)) return SDM_DECLINED;
  int rc = sdm_ranked_lock(&c->lock, SDM_RANK_CONTROL, a->log->owner, &died);
  if (SDM_UNLIKELY(rc < 0)) return rc;
  if (SDM_UNLIKELY(died)) atomic_store(&c->unfinished, 1);
  int64_t offset = add_locked(a, c, r, only_at);
  sdm_shared_mutex_unlock(&c->lock);
  /* Unlocking is sequentially consistent, so a reader that this load misses sees the record. */
  if (SDM_UNLIKELY(atomic_load(&c->awaited) != 0) && offset >= 0) sdm_log_tell_news(a->log);
  return offset;
}
