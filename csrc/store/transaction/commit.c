/* Sorts a transaction's records into parts, and checks its reads. */

#include "base/assert.h"
#include "journal/flush.h"
#include "log/read/cut.h"
#include "log/read/search.h"
#include "store/flusher.h"
#include "store/pause.h"
#include "store/transaction/buffer.h"

enum { MOST_TRIES = 100 };
static const uint64_t STARTS_MODULUS = UINT64_C(1) << 52;

typedef struct placement {
  size_t record, place;
} placement;

typedef struct place { /* one partition of one topic */
  const sdm_transaction *tx;
  uint32_t topic;
  int32_t partition;
  size_t count, next; /* of its records */
  int64_t *since;     /* NULL if the topic was not read */
} place;

static size_t topic_count(const sdm_transaction *tx) {
  return SDM_COUNT(sdm_used_topic, tx->topics);
}

static sdm_used_topic *topic_at(const sdm_transaction *tx, size_t i) {
  return &SDM_ITEMS(sdm_used_topic, tx->topics)[i];
}

static int resize(sdm_buf *array, size_t count, size_t each) {
  array->size = 0;
  int rc = sdm_buf_reserve(array, count * each + 1);
  if (rc == 0) array->size = count * each;
  return rc;
}

/* ---- parts ---- */

/* A key may have moved to an added partition, so that is a conflict. */
static int list_places(sdm_transaction *tx) {
  size_t count = 0;
  for (size_t i = 0; i < topic_count(tx); i++) {
    sdm_used_topic *u = topic_at(tx, i);
    if ((u->partitions = sdm_topic_partitions(u->topic)) < 0) return u->partitions;
    if (u->read_count > 0 && u->read_count != u->partitions) return SDM_COMMIT_CONFLICT;
    u->places = count;
    count += (size_t)u->partitions;
  }
  int rc = resize(&tx->places, count, sizeof(place));
  for (size_t i = 0; rc == 0 && i < topic_count(tx); i++) {
    const sdm_used_topic *u = topic_at(tx, i);
    place *places = SDM_ITEMS(place, tx->places) + u->places;
    for (int32_t p = 0; p < u->partitions; p++) {
      int64_t *since = u->has_reads ? SDM_ITEMS(int64_t, tx->since) + u->since + p : NULL;
      places[p] = (place){tx, (uint32_t)i, p, 0, 0, since};
    }
  }
  return rc;
}

static int add_placement(sdm_transaction *tx, size_t record, const sdm_used_topic *u, int32_t p) {
  SDM_ASSERT(p >= 0 && p < u->partitions);
  placement where = {record, u->places + (size_t)p};
  SDM_ITEMS(place, tx->places)[where.place].count++;
  return sdm_append_item(&tx->placements, &where, sizeof where);
}

/* As in a plain append, a tombstone also goes wherever the key lived before. */
static int place_record(sdm_transaction *tx, size_t index, int64_t now) {
  sdm_buffered_record *b = &SDM_ITEMS(sdm_buffered_record, tx->buffered)[index];
  const sdm_used_topic *u = topic_at(tx, b->topic);
  sdm_topic *t = u->topic;
  if (b->partition != SDM_ANY_PARTITION) {
    int rc = sdm_topic_checked_log(t, b->partition, now, &(sdm_log *){NULL});
    return rc < 0 ? rc : add_placement(tx, index, u, b->partition);
  }
  sdm_record r = sdm_transaction_record(tx, b);
  int32_t home = sdm_topic_choose_partition(t, &r);
  if (r.key_size < 0) b->partition = home; /* Another attempt must not take another turn. */
  int rc = add_placement(tx, index, u, home);
  bool deletes = r.value_size < 0 && r.key_size >= 0 && t->entry.earlier.count > 0;
  for (int32_t p = -1; rc == 0 && deletes;) {
    p = sdm_partitionings_next(&t->entry.earlier, u->partitions, r.key, (size_t)r.key_size, p);
    if (p == u->partitions) break;
    if (p != home) rc = add_placement(tx, index, u, p);
  }
  return rc;
}

/* A conditional append checks the other partitions before it locks its own, under `turn`. */
static int add_parts(sdm_transaction *tx, sdm_used_topic *u, int64_t now) {
  sdm_topic *t = u->topic;
  place *places = SDM_ITEMS(place, tx->places) + u->places;
  sdm_shared_mutex *turn = NULL;
  sdm_log *l;
  u->count = 0;
  for (int32_t p = 0; p < u->partitions; p++) {
    places[p].next = u->first + u->count;
    u->count += places[p].count;
  }
  int rc = sdm_topic_checked_log(t, 0, now, &l);
  if (rc == 0 && u->count > 0 && u->partitions > 1) turn = sdm_control_condition_lock(l->control);
  if (u->count > 0 && !t->catch_up_enabled) sdm_topic_enable_catch_up(t, now);
  for (place *at = places; rc == 0 && at < places + u->partitions; at++) {
    if (at->count == 0 && !at->since) continue;
    if ((rc = sdm_topic_checked_log(t, at->partition, now, &l)) != 0) break;
    sdm_record *records = SDM_ITEMS(sdm_record, tx->records) + at->next;
    sdm_part written = {l, &t->config, records, (int32_t)at->count, u->codec,
                        0, 0,          0,       tx->has_loan};
    sdm_commit_part part = {written, &t->entry.id, turn, at, -1, false};
    rc = sdm_append_item(&tx->parts, &part, sizeof part);
    turn = NULL;
  }
  return rc;
}

static int build_parts(sdm_transaction *tx, int64_t now) {
  tx->placements.size = tx->parts.size = 0;
  int rc = 0;
  for (size_t i = 0; rc == 0 && i < SDM_COUNT(sdm_buffered_record, tx->buffered); i++) {
    rc = place_record(tx, i, now);
  }
  size_t count = SDM_COUNT(placement, tx->placements), first = 0;
  if (rc == 0) rc = resize(&tx->records, count, sizeof(sdm_record));
  if (rc == 0) rc = resize(&tx->partitions, count, sizeof(int32_t));
  for (size_t i = 0; rc == 0 && i < topic_count(tx); first += topic_at(tx, i++)->count) {
    topic_at(tx, i)->first = first;
    rc = add_parts(tx, topic_at(tx, i), now);
  }
  for (size_t i = 0; rc == 0 && i < count; i++) {
    placement where = SDM_ITEMS(placement, tx->placements)[i];
    const sdm_buffered_record *b = &SDM_ITEMS(sdm_buffered_record, tx->buffered)[where.record];
    place *at = &SDM_ITEMS(place, tx->places)[where.place];
    SDM_ASSERT(at->next < topic_at(tx, b->topic)->first + topic_at(tx, b->topic)->count);
    sdm_record *r = &SDM_ITEMS(sdm_record, tx->records)[at->next];
    *r = sdm_transaction_record(tx, b);
    if (b->is_stamped) r->timestamp = now;
    SDM_ITEMS(int32_t, tx->partitions)[at->next++] = at->partition;
  }
  SDM_ASSERT(rc != 0 || first == count);
  tx->commit.parts = SDM_ITEMS(sdm_commit_part, tx->parts);
  tx->commit.count = SDM_COUNT(sdm_commit_part, tx->parts);
  return rc;
}

/* ---- reads ---- */

static bool conflicts(const sdm_record *r, const void *context) {
  const place *at = context;
  return sdm_transaction_conflicts(at->tx, at->topic, at->partition, r);
}

int64_t sdm_transaction_starts(sdm_topic *t, int64_t now) {
  sdm_log *const *logs;
  uint64_t sum = 0;
  int rc = sdm_topic_logs(t, now, &logs);
  for (int i = 0; i < rc; i++) sum += (uint64_t)sdm_log_start(logs[i]);
  return rc < 0 ? rc : (int64_t)(sum % STARTS_MODULUS);
}

/* Log starts only rise, so one sum over all topics that were read shows whether any has moved. */
static int check_starts(const sdm_transaction *tx, uint64_t starts) {
  for (size_t i = 0; i < topic_count(tx); i++) {
    if (topic_at(tx, i)->has_reads) starts -= topic_at(tx, i)->starts;
  }
  return starts % STARTS_MODULUS == 0 ? SDM_COMMIT_DONE : SDM_COMMIT_CONFLICT;
}

/* Each key is unchanged from before it was read until now, so all had these values when the check
** began. It therefore needs no lock. */
static int check_unlocked(sdm_transaction *tx, int64_t now) {
  uint64_t starts = 0;
  for (size_t i = 0; i < SDM_COUNT(place, tx->places); i++) {
    place *at = &SDM_ITEMS(place, tx->places)[i];
    sdm_log *l;
    int64_t end = 0;
    if (!at->since) continue;
    int rc = sdm_topic_checked_log(topic_at(tx, at->topic)->topic, at->partition, now, &l);
    if (rc == 0) rc = sdm_log_latest(l, &end);
    if (rc < 0) return rc;
    starts += (uint64_t)sdm_log_start(l);
    if (end == *at->since) continue;
    if ((rc = sdm_log_lacks(l, conflicts, at, at->since)) < 0) return rc;
    if (rc == 0 || *at->since < end) return SDM_COMMIT_CONFLICT;
  }
  return check_starts(tx, starts);
}

/* Only the append buffers are searched under the locks. */
static int check_locked(const sdm_commit *c) {
  const sdm_transaction *tx = c->context;
  uint64_t starts = 0;
  for (size_t i = 0; i < topic_count(tx); i++) {
    if (topic_at(tx, i)->topic->generation != sdm_store_generation(tx->store)) {
      return SDM_COMMIT_LOCKED;
    }
  }
  for (size_t i = 0; i < c->count; i++) {
    const place *at = c->parts[i].context;
    sdm_control *control = c->parts[i].part.log->control;
    if (at->since) starts += (uint64_t)sdm_log_start(c->parts[i].part.log);
    if (!at->since || *at->since == atomic_load(&control->log_end)) continue;
    if (*at->since < sdm_control_end(control)->sealed_end) return SDM_COMMIT_AGAIN;
    if (!sdm_stage_lacks(control, conflicts, at, *at->since)) return SDM_COMMIT_CONFLICT;
  }
  return check_starts(tx, starts);
}

int sdm_transaction_is_stale(sdm_transaction *tx, int64_t now) {
  int rc = list_places(tx);
  if (rc == 0) rc = check_unlocked(tx, now);
  return rc < 0 ? rc : rc == SDM_COMMIT_CONFLICT;
}

/* Only topics that were read are in use, so `since` has one offset for each place, in order. */
int sdm_transaction_cut(sdm_transaction *tx, int64_t now) {
  int rc = list_places(tx);
  size_t count = SDM_COUNT(place, tx->places);
  if (rc == 0 && count != SDM_COUNT(int64_t, tx->since)) return 0;
  if (rc == 0) rc = resize(&tx->parts, count, sizeof(sdm_log *));
  sdm_log **logs = SDM_ITEMS(sdm_log *, tx->parts);
  for (size_t i = 0; rc == 0 && i < count; i++) {
    const place *at = &SDM_ITEMS(place, tx->places)[i];
    rc = sdm_topic_checked_log(topic_at(tx, at->topic)->topic, at->partition, now, &logs[i]);
  }
  if (rc == 0) rc = sdm_logs_cut(logs, count, SDM_ITEMS(int64_t, tx->since));
  if (rc == 0) rc = list_places(tx);
  return rc < 0 ? rc : rc == 0;
}

int32_t sdm_transaction_positions(const sdm_transaction *tx, const sdm_topic *t,
                                  const int64_t **out) {
  const sdm_used_topic *u = sdm_transaction_find_topic(tx, t);
  if (!u || u->read_count == 0) return 0;
  *out = SDM_ITEMS(int64_t, tx->since) + u->since;
  return u->read_count;
}

/* ---- committing ---- */

static bool has_replaced_log(const sdm_commit *c) {
  for (size_t i = 0; i < c->count; i++) {
    if (sdm_log_is_replaced(c->parts[i].part.log)) return true;
  }
  return false;
}

static void resume_cleanup(const sdm_transaction *tx, int rc) {
  for (size_t i = 0; i < topic_count(tx); i++) {
    if (topic_at(tx, i)->count > 0) sdm_cleanup_resume_after_append(topic_at(tx, i)->topic, rc);
  }
}

int sdm_transaction_commit(sdm_transaction *tx, int64_t now) {
  sdm_commit *c = &tx->commit;
  c->count = 0;
  c->check = check_locked;
  c->context = tx;
  int rc = list_places(tx);
  if (rc != 0 || tx->buffered.size == 0) return rc != 0 ? rc : check_unlocked(tx, now);
  if ((rc = sdm_store_check_writable(tx->store)) == 0) rc = build_parts(tx, now);
  if (rc == 0) rc = sdm_journal_encode(c, now);
  for (int tries = 1; rc == 0; tries++) {
    if ((rc = sdm_journal_commit(&tx->store->env, c, now)) != SDM_COMMIT_AGAIN) break;
    rc = tries < MOST_TRIES ? check_unlocked(tx, now) : SDM_COMMIT_LOCKED;
    if (has_replaced_log(c)) rc = SDM_COMMIT_LOCKED;
  }
  static_assert(SDM_COMMIT_DONE == 0);
  resume_cleanup(tx, rc);
  return rc == SDM_BUSY && has_replaced_log(c) ? SDM_COMMIT_LOCKED : rc;
}

size_t sdm_transaction_records(const sdm_transaction *tx, const sdm_topic *t,
                               const sdm_record **records, const int32_t **partitions) {
  const sdm_used_topic *u = sdm_transaction_find_topic(tx, t);
  if (!u || tx->commit.count == 0) return 0;
  *records = SDM_ITEMS(sdm_record, tx->records) + u->first;
  *partitions = SDM_ITEMS(int32_t, tx->partitions) + u->first;
  return u->count;
}

static bool is_due(const sdm_part *part) {
  return part->count > 0 && sdm_log_is_flush_due(part->log, part->config);
}

bool sdm_transaction_is_flush_due(const sdm_transaction *tx) {
  for (size_t i = 0; i < tx->commit.count; i++) {
    if (is_due(&tx->commit.parts[i].part)) return true;
  }
  return false;
}

int sdm_transaction_flush_due(const sdm_transaction *tx, int64_t now) {
  int rc = 0;
  for (size_t i = 0; rc == 0 && i < tx->commit.count; i++) {
    const sdm_part *part = &tx->commit.parts[i].part;
    if (is_due(part)) rc = sdm_log_flush(part->log, now, &(int64_t){0});
    if (rc == SDM_UNKNOWN_TOPIC) rc = 0;
  }
  return rc;
}

int sdm_transaction_begin_flush_due(const sdm_transaction *tx, int64_t now) {
  sdm_flusher *f;
  int rc = sdm_store_flusher(tx->store, &f);
  for (size_t i = 0; rc == 0 && i < tx->commit.count; i++) {
    const sdm_part *part = &tx->commit.parts[i].part;
    if (is_due(part)) rc = sdm_flusher_begin(f, part->log, 0, now, &(uint64_t){0});
  }
  return rc;
}

int sdm_transaction_sync(const sdm_transaction *tx) {
  sdm_env *env = &tx->store->env;
  if (tx->commit.count == 0) return 0;
  int rc = sdm_store_check_writable(tx->store);
  return rc < 0 ? rc : sdm_journal_flush_to(env, tx->commit.position);
}
