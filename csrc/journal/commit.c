#include "journal/commit.h"

#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "journal/writer.h"
#include "log/journal/parts.h"
#include "log/reserve.h"
#include "log/state.h"
#include "log/write/deferred.h"
#include "log/write/writers.h"

enum { WAIT_MS = 1, LOCK_TRIES = 20, FILE_MAX = 64 << 20, BULK = 256 << 10 };

/* Writing a large part twice costs more than syncing its partition. */
static bool is_bulk(const sdm_part *part) {
  int64_t size = 0;
  for (int32_t i = 0; size <= BULK && i < part->count; i++) {
    const sdm_record *r = &part->records[i];
    size += (int64_t)r->key_size + r->value_size + r->headers_size;
  }
  return size > BULK;
}

int sdm_journal_encode(sdm_commit *c, int64_t now) {
  sdm_buf *record = &c->record;
  sdm_buf_clear(record);
  sdm_buf_clear(&c->bulk);
  int rc = sdm_buf_reserve(record, SDM_JOURNAL_RECORD);
  if (rc == 0) record->size = SDM_JOURNAL_RECORD;
  for (size_t i = 0; rc == 0 && i < c->count; i++) {
    sdm_part *part = &c->parts[i].part;
    rc = sdm_log_check_writable(part->log);
    bool is_large = c->parts[i].is_bulk = is_bulk(part);
    if (rc == 0) rc = sdm_buf_reserve(record, SDM_JOURNAL_PART);
    if (rc < 0 || part->count == 0) continue;
    if (!is_large) record->size += SDM_JOURNAL_PART;
    sdm_writers_join(part->log);
    sdm_log_probe_observers(part->log, now);
    rc = sdm_part_encode(part, &c->scratch, now, is_large ? &c->bulk : record);
    if (rc < 0) sdm_fail_within(rc, "topic '%s': ", part->log->topic);
  }
  return rc < 0 ? rc : sdm_buf_reserve(record, c->count * SDM_JOURNAL_PART);
}

/* ---- locks ---- */

static void unlock_parts(const sdm_commit *c, size_t count) {
  while (count-- > 0) {
    sdm_log_unlock(c->parts[count].part.log);
    if (c->parts[count].turn) sdm_shared_mutex_unlock(c->parts[count].turn);
  }
}

static int try_part(const sdm_commit_part *p) {
  int rc = p->turn ? 0 : 1;
  for (int i = 0; rc == 0 && i < LOCK_TRIES; i++) {
    rc = sdm_ranked_try(p->turn, SDM_RANK_TABLE, p->part.log->owner, &(bool){0});
  }
  if (rc != 1) return rc;
  rc = 0;
  for (int i = 0; rc == 0 && i < LOCK_TRIES; i++) rc = sdm_log_lock_within(p->part.log, 0);
  if (rc != 1 && p->turn) sdm_shared_mutex_unlock(p->turn);
  return rc;
}

/* It never sleeps with a lock, so it needs no order, and a suspended writer stops only the commits
** that need its partition. Returns the number that it has locked, or an error. */
static ptrdiff_t lock_parts(const sdm_commit *c) {
  for (size_t i = 0; i < c->count; i++) {
    int rc = try_part(&c->parts[i]);
    if (rc == 1) continue;
    unlock_parts(c, i);
    return rc < 0 ? rc : (ptrdiff_t)i;
  }
  return (ptrdiff_t)c->count;
}

static void wait_for(const sdm_commit_part *p) {
  sdm_log *l = p->part.log;
  if (p->turn && sdm_ranked_wait(p->turn, SDM_RANK_TABLE, l->owner, WAIT_MS, &(bool){0}) == 1) {
    sdm_shared_mutex_unlock(p->turn);
  }
  if (sdm_log_lock_within(l, WAIT_MS) == 1) sdm_log_unlock(l);
}

/* ---- enlisting ---- */

static int64_t end_of(const sdm_commit_part *p) {
  return atomic_load_explicit(&p->part.log->control->log_end, memory_order_relaxed);
}

static int add_slot(sdm_env *env, const sdm_commit_part *p, int64_t now) {
  sdm_journal_page *page = env->journal_page;
  const sdm_log *l = p->part.log;
  int index = 0;
  while ((uint32_t)index < page->slot_count && atomic_load(&page->slots[index].is_used)) index++;
  if ((uint32_t)index == page->slot_count && (index = sdm_journal_add_slot(env)) < 0) return index;
  sdm_journal_slot *slot = &page->slots[index];
  *slot = (sdm_journal_slot){.partition = l->partition,
                             .topic_id = *p->topic_id,
                             .enlisted_at = INT64_MAX,
                             .now = now,
                             .config = *p->part.config};
  memcpy(slot->topic, l->topic, sizeof slot->topic);
  page->has_gaps = 1;
  atomic_store(&sdm_parts_of(l->control)->is_enlisted, 1);
  atomic_store(&slot->is_used, 1);
  return index;
}

/* The journal repeats what is in the logs, so it takes only a part of a nearly full disk. That is
** measured once for each step of the reserve. */
static bool is_too_large(sdm_env *env, const sdm_journal_page *page) {
  int64_t size = page->end - page->base;
  if (size > FILE_MAX) return true;
  if (size < SDM_RESERVE_JOURNAL_BYTES / 2) return false;
  if (page->end / SDM_RESERVE_JOURNAL_BYTES == env->journal_step) return false;
  return size > sdm_reserve_room(env) / 8;
}

/* A partition that is only read needs no slot while all of it is durable. An empty record gives
** the flush something to do. */
static int enlist(sdm_env *env, sdm_commit *c, int64_t now) {
  sdm_journal_page *page = env->journal_page;
  int64_t monotonic_ms = sdm_monotonic_ms();
  bool is_ready = true;
  for (size_t i = 0; i < c->count; i++) {
    sdm_commit_part *p = &c->parts[i];
    sdm_log *l = p->part.log;
    p->slot = -1;
    if (p->part.count == 0 && atomic_load(&l->control->durable_end) >= end_of(p)) continue;
    if ((p->slot = sdm_journal_find(page, p->topic_id, l)) < 0) p->slot = add_slot(env, p, now);
    if (p->slot < 0) return p->slot;
    sdm_journal_remember(env, (uint32_t)p->slot, l);
    if (!sdm_log_is_enlisted(l)) atomic_store(&sdm_parts_of(l->control)->is_enlisted, 1);
    page->slots[p->slot].used_ms = monotonic_ms;
    is_ready = is_ready && page->slots[p->slot].enlisted_at <= atomic_load(&page->synced);
  }
  if (is_too_large(env, page)) atomic_store(&page->must_checkpoint, SDM_CHECKPOINT_REQUIRED);
  if (atomic_load(&page->must_checkpoint) == SDM_CHECKPOINT_REQUIRED) return SDM_COMMIT_FLUSH;
  if (is_ready) return SDM_COMMIT_DONE;
  uint8_t empty[SDM_JOURNAL_RECORD];
  int rc = sdm_journal_write(env, SDM_JOURNAL_MARKS, empty, sizeof empty);
  if (rc == 0) sdm_journal_advance(page);
  return rc < 0 ? rc : SDM_COMMIT_FLUSH;
}

/* ---- committing ---- */

/* Where plain records precede the commit, it can be redone only if they are durable. A bulk part
** counts as such records. */
static void describe(sdm_journal_page *page, sdm_commit *c, const sdm_commit_part *p) {
  sdm_journal_slot *slot = &page->slots[p->slot];
  sdm_journal_part head = {(uint32_t)p->slot, (uint32_t)p->part.size, p->part.count, end_of(p)};
  if (p->is_bulk) head = (sdm_journal_part){head.slot, 0, 0, head.first + head.count};
  bool has_gap = head.first > slot->covered;
  if (has_gap) page->has_gaps = 1, slot->gap_end = head.first;
  if (head.count > 0) {
    sdm_journal_part_encode(c->record.data + p->part.at - SDM_JOURNAL_PART, &head);
  } else if (has_gap) {
    sdm_journal_part_encode(c->record.data + c->record.size, &head);
    c->record.size += SDM_JOURNAL_PART;
  }
}

static int commit_locked(sdm_env *env, sdm_commit *c, int64_t now) {
  sdm_journal_page *page = env->journal_page;
  SDM_ASSERT(sdm_lock_is_held(&page->lock));
  SDM_ASSERT(page->open == 0 && page->decided <= page->issued);
  uint64_t number = ++page->issued;
  int rc = 0;
  atomic_store(&page->open, number);
  for (size_t i = 0; rc == 0 && i < c->count; i++) {
    sdm_commit_part *p = &c->parts[i];
    SDM_ASSERT(sdm_lock_is_held(&p->part.log->control->lock));
    SDM_ASSERT(!p->turn || sdm_lock_is_held(p->turn));
    SDM_ASSERT(p->slot < 0 ? p->part.count == 0 : page->slots[p->slot].enlisted_at <= page->synced);
    if (p->slot >= 0) describe(page, c, p);
    if (p->part.count == 0) continue;
    rc = sdm_log_check_writable(p->part.log);
    if (rc == 0)
      rc = sdm_part_prepare(&p->part, (p->is_bulk ? &c->bulk : &c->record)->data, number, now);
    if (rc < 0) rc = sdm_log_explain(p->part.log, rc);
  }
  /* Preparing may have waited for the disk, so the clock is read last. */
  if (rc == 0 && c->until != 0 && sdm_wall_ms() >= c->until) rc = SDM_COMMIT_CONFLICT;
  if (rc == 0) rc = sdm_journal_write(env, SDM_JOURNAL_COMMIT, c->record.data, c->record.size);
  if (rc == 0) {
    atomic_store(&page->decided, number);
    sdm_journal_advance(page);
    c->position = page->end;
  }
  for (size_t i = 0; i < c->count; i++) {
    const sdm_commit_part *p = &c->parts[i];
    if (p->part.count > 0 && rc == 0) sdm_part_publish(&p->part, now);
    if (p->part.count > 0 && rc != 0) sdm_part_abort(&p->part, number);
    if (p->slot >= 0 && rc == 0) page->slots[p->slot].covered = end_of(p);
    if (p->is_bulk && rc != 0) page->slots[p->slot].gap_end = end_of(p);
  }
  atomic_store_explicit(&page->open, 0, memory_order_release);
  return rc;
}

static void announce(const sdm_commit *c) {
  for (size_t i = 0; i < c->count; i++) {
    sdm_log *l = c->parts[i].part.log;
    if (c->parts[i].part.count == 0) continue;
    sdm_log_tell_news(l);
    if (sdm_log_reservation_is_low(l)) sdm_log_defer(l);
  }
}

int sdm_journal_commit(sdm_env *env, sdm_commit *c, int64_t now) {
  int rc = sdm_journal_map(env, false);
  if (rc == SDM_NOT_FOUND) return SDM_COMMIT_FLUSH;
  if (rc == 0 && (rc = sdm_journal_lock(env, WAIT_MS)) == 0) return SDM_COMMIT_LOCKED;
  if (rc < 0) return rc;
  ptrdiff_t locked = lock_parts(c);
  if (locked == (ptrdiff_t)c->count) {
    rc = c->check(c);
    if (rc == SDM_COMMIT_DONE) rc = enlist(env, c, now);
    if (rc == SDM_COMMIT_DONE) rc = commit_locked(env, c, now);
    unlock_parts(c, c->count);
  } else {
    rc = locked < 0 ? (int)locked : SDM_COMMIT_LOCKED;
  }
  sdm_journal_unlock(env);
  if (rc == SDM_COMMIT_DONE) announce(c);
  if (rc == SDM_COMMIT_LOCKED && locked < (ptrdiff_t)c->count) wait_for(&c->parts[locked]);
  return rc < 0 ? sdm_reserve_note(env, rc) : rc;
}
