#include "store/table/update.h"

#include <string.h>

#include "base/mem.h"
#include "log/key_removals.h"
#include "log/read/reader.h"
#include "store/in_place.h"
#include "store/table/cut.h"
#include "store/table/ends.h"
#include "store/topic.h"
#include "table/expiry.h"
#include "table/fill.h"
#include "table/rewrite.h"
#include "table/span.h"
#include "table/sync.h"
#include "table/tree.h"

enum { READER_COST = SDM_TABLE_STEP / 16, GROUP_BYTES = 4096 };
enum { NEEDS_CUT = SDM_TABLE_LOCKED + 1 }; /* a result: the table cannot stop at the goals */

/* Records whose slots are prefetched together. They are copies, since a read invalidates them. */
typedef struct group {
  int count;
  int64_t used;
  sdm_record records[SDM_TABLE_GROUP];
  uint8_t bytes[GROUP_BYTES];
} group;

typedef struct update {
  sdm_topic *topic;
  sdm_table_progress *progress;
  int64_t now, budget;
  const sdm_record *own; /* what the caller has just appended */
  const int32_t *own_partitions;
  size_t own_count;
  const sdm_table_place *own_place; /* of the key of a single record, or NULL */
  uint32_t partition;               /* the one that is being read */
  bool has_cut;                     /* in this step */
  int64_t goal;                     /* where that read ends */
} update;

int sdm_table_open(sdm_topic *topic, sdm_table **out) {
  int rc = sdm_topic_check(topic);
  return rc < 0 ? rc : sdm_table_new(topic->store, topic->entry.name, topic->entry.id.bytes, out);
}

static bool is_current(sdm_table *t, const update *u) {
  const sdm_table_ends *e = sdm_table_current_ends(t, u->topic, u->now);
  return e && !t->full && !sdm_table_must_convert(t, &e->state) &&
         !sdm_table_needs_rewrite(&t->view->header, &e->state);
}

static inline bool has_all_records(sdm_table *t, sdm_topic *topic) {
  return sdm_table_known_ends(t, topic) && sdm_topic_check_in_place(topic) == 0;
}

bool sdm_table_shows_all(sdm_table *t, sdm_topic *topic) {
  return sdm_topic_check(topic) == 0 && has_all_records(t, topic);
}

bool sdm_table_is_readable(sdm_table *t, sdm_topic *topic) {
  return sdm_topic_check(topic) == 0 && topic->entry.view_status <= SDM_VIEW_READY &&
         has_all_records(t, topic);
}

/* While the store was closed, the log may have lost its tail or been restored from a copy. */
bool sdm_table_has_last_record(sdm_log *log, const sdm_log_bounds *b,
                               const sdm_table_partition *p) {
  sdm_reader *reader;
  sdm_record r;
  if (p->last_offset < b->log_start_offset) return true;
  if (sdm_log_is_remote_at(log, p->last_offset, &(int64_t){0}) == 1) return true;
  if (sdm_reader_open(log, p->last_offset, p->position, 0, &reader) != 0) return false;
  int rc = sdm_reader_next(reader, &r);
  bool has = rc == 1 ? r.offset == p->last_offset && sdm_table_record_hash(&r) == p->last_hash
                     : rc == 0 && p->last_offset < b->rewritten_end;
  sdm_reader_close(reader);
  return has;
}

/* Brings the partition's bounds up to date, or discards the table if it cannot continue. */
static int check_bounds(sdm_table *t, update *u, sdm_log *log, sdm_table_partition *p,
                        bool *is_complete) {
  sdm_log_bounds b;
  int rc = sdm_log_get_bounds(log, &b);
  if (rc != 0) return rc;
  sdm_sync_log bounds = {b.log_start_offset, b.log_end_offset, b.purge_floor, b.rewritten_end};
  sdm_sync_table place = {p->position, p->checked, p->start, .is_empty = p->last_offset < 0,
                          .reads = p->position >= u->goal};
  sdm_sync_action action = sdm_sync_next(&bounds, &place);
  bool verified = p->verified == log->incarnation;
  if (!verified) u->budget -= READER_COST;
  if (action == SDM_SYNC_AHEAD || (!verified && !sdm_table_has_last_record(log, &b, p))) {
    return sdm_table_discard(t, sdm_fail(SDM_CORRUPT, "the table is ahead of %s", log->dir));
  }
  if (action == SDM_SYNC_MISSED) {
    return sdm_table_discard(
        t, sdm_fail(SDM_RESYNC, "compaction has removed unread tombstones from %s", log->dir));
  }
  uint32_t removals = (uint32_t)sdm_log_key_removals(log);
  if (p->last_offset >= 0 && p->removals != removals) {
    return sdm_table_discard(t, sdm_fail(SDM_RESYNC, "keys were removed from %s", log->dir));
  }
  p->removals = removals;
  /* Compaction may have replaced a record with one past the goal. */
  if (action == SDM_SYNC_READ && place.reads > 0) return NEEDS_CUT;
  /* So may a record that is about to expire have a successor there. */
  bool expires = bounds.start > p->start && p->last_offset >= 0;
  if (expires && bounds.end > u->goal && !u->has_cut) return NEEDS_CUT;
  *is_complete = action == SDM_SYNC_FINISH;
  p->checked = sdm_sync_checked(&bounds, &place);
  p->verified = log->incarnation;
  return sdm_table_set_bounds(t->file, u->partition, p, bounds.start, bounds.purge_floor);
}

static void close_reader(sdm_table *t) {
  sdm_reader_close(t->reader);
  t->reader = NULL;
}

static int open_reader(sdm_table *t, update *u, sdm_log *log, int64_t from, int64_t to) {
  bool is_same = t->reader && t->reader_log == log && t->reader_end == to;
  if (is_same && sdm_reader_position(t->reader) == from) return 0;
  close_reader(t);
  t->reader_log = log;
  t->reader_end = to;
  u->budget -= READER_COST;
  return sdm_reader_open(log, from, to, SDM_READ_NO_WAIT, &t->reader); /* It holds the lock. */
}

static int apply_group(sdm_table *t, uint32_t index, sdm_table_partition *p, group *g) {
  int count = g->count;
  g->count = 0;
  g->used = 0;
  return sdm_table_apply_group(t, index, p, g->records, count);
}

static const void *keep(group *g, const void *bytes, int32_t size) {
  if (size <= 0) return bytes;
  g->used += size;
  SDM_ASSERT(g->used <= GROUP_BYTES);
  return memcpy(g->bytes + g->used - size, bytes, (size_t)size);
}

/* Returns false if the group must be applied before the next read. */
static bool add_to_group(group *g, const sdm_record *r) {
  SDM_ASSERT(g->count < SDM_TABLE_GROUP);
  sdm_record *copy = &g->records[g->count++];
  *copy = *r;
  int64_t size = (int64_t)r->key_size + r->value_size + r->headers_size + 2; /* Two may be -1. */
  if (g->count == SDM_TABLE_GROUP || g->used + size >= GROUP_BYTES) return false;
  copy->key = keep(g, r->key, r->key_size);
  copy->value = keep(g, r->value, r->value_size);
  copy->headers = keep(g, r->headers, r->headers_size);
  return true;
}

static int read_records(sdm_table *t, update *u, sdm_table_partition *p) {
  sdm_record r;
  group g;
  int rc, status;
  g.count = 0;
  g.used = 0;
  while ((status = sdm_reader_next(t->reader, &r)) == 1) {
    SDM_ASSERT(r.offset >= p->position && r.offset < u->goal);
    if (!add_to_group(&g, &r) && (rc = apply_group(t, u->partition, p, &g)) != 0) return rc;
    u->budget -= (int64_t)SDM_TABLE_ENTRY_COST + r.key_size + r.value_size + r.headers_size;
    if (u->budget <= 0) break;
  }
  if ((rc = apply_group(t, u->partition, p, &g)) != 0) return rc;
  if (status != 0) return status < 0 ? status : 0;
  SDM_ASSERT(sdm_reader_position(t->reader) >= p->position);
  p->position = sdm_reader_position(t->reader);
  u->goal = p->position; /* An open transaction ends the read early. */
  close_reader(t);
  return 0;
}

static int read_in_fill(sdm_table *t, update *u, sdm_table_partition *p) {
  int rc = sdm_table_begin_fill(t->file);
  if (rc != 0) return rc;
  rc = read_records(t, u, p);
  int ended = t->file ? sdm_table_end_fill(t->file, u->partition, p) : 0; /* or was discarded */
  return ended < 0 ? ended : rc;
}

/* Assumes that the partitions are alike, which is close enough to size a file. */
static double fraction_read(const sdm_table *t, const update *u, const sdm_table_partition *p) {
  double offsets = (double)(t->reader_end - p->start) + 1;
  double part = (double)(p->position - p->start) / offsets;
  return (u->partition + part) / t->identity.partitions;
}

/* Returns how many of the caller's records come next in the partition, and the first of them. */
static size_t own_records(const sdm_table *t, const update *u, uint32_t index,
                          const sdm_table_partition *p, const sdm_record **first) {
  size_t from = 0, count = 0;
  while (from < u->own_count && (uint32_t)u->own_partitions[from] != index) from++;
  if (p->checked != p->position || p->verified != t->store->env.incarnation) return 0;
  for (size_t i = from; i < u->own_count && (uint32_t)u->own_partitions[i] == index; i++) {
    count += u->own[i].offset == p->position + (int64_t)count;
  }
  if (count == 0 || u->own[from].offset != p->position) return 0;
  *first = &u->own[from];
  return count;
}

static int apply_own(sdm_table *t, const update *u, uint32_t index, sdm_table_partition *p,
                     const sdm_record *r) {
  p->checked++;
  return sdm_table_apply(t, index, p, r, u->own_place);
}

static int update_partition(sdm_table *t, update *u) {
  sdm_table_partition p;
  sdm_log *log;
  const sdm_record *own = NULL;
  int rc = sdm_topic_log(u->topic, (int32_t)u->partition, u->now, &log);
  if (rc == 0) rc = sdm_table_read_partition(t->file, u->partition, &p);
  size_t count = rc == 0 ? own_records(t, u, u->partition, &p, &own) : 0;
  for (size_t i = 0; rc == 0 && i < count && p.position < u->goal; i++) {
    rc = apply_own(t, u, u->partition, &p, &own[i]);
  }
  if (rc != 0 || sdm_table_lags_by(log, &p, 0)) return rc;
  if (u->budget <= 0) return SDM_TABLE_MORE;
  bool is_complete = false;
  while ((rc = check_bounds(t, u, log, &p, &is_complete)) == 0 && !is_complete) {
    if (p.position >= u->goal) continue; /* The log start has passed it. */
    if (u->budget <= 0) return SDM_TABLE_MORE;
    rc = open_reader(t, u, log, p.position, u->goal);
    if (rc == 0) rc = read_in_fill(t, u, &p);
    t->fraction_read = fraction_read(t, u, &p);
    if (rc == 0) continue;
    if (rc == SDM_WOULD_BLOCK) return SDM_TABLE_LOCKED;
    close_reader(t);
    return rc == SDM_OFFSET_OUT_OF_RANGE && sdm_log_start(log) > p.start ? SDM_TABLE_MORE : rc;
  }
  return rc;
}

/* Opens a span, if none is open, that ends where the logs end now. */
static int take_cut(sdm_table *t, update *u) {
  int32_t count = (int32_t)t->identity.partitions;
  for (int32_t i = 0; i < count; i++) {
    if (u->topic->logs[i]) continue;
    if (u->budget <= 0) return SDM_TABLE_MORE;
    u->budget -= READER_COST;
    int rc = sdm_topic_log(u->topic, i, u->now, &(sdm_log *){NULL});
    if (rc != 0) return rc;
  }
  int64_t few[32], *ends = count <= 16 ? few : sdm_calloc(2 * (size_t)count, sizeof *ends);
  bool is_blurred = false;
  int rc = ends ? sdm_table_sharp_cut(u->topic, count, u->now, ends, &is_blurred) : sdm_no_memory();
  if (rc == 0) rc = SDM_TABLE_MORE;
  if (rc == 1)
    rc = sdm_table_set_goals(t->file, ends, (uint32_t)count, is_blurred, t->store->env.incarnation);
  u->has_cut = true;
  if (ends != few) sdm_free(ends);
  return rc;
}

/* The goals are in the file, so that all processes work towards the same end of the span. */
__attribute__((noinline)) static int finish_span(sdm_table *t, update *u) {
  sdm_table_file *f = t->file;
  uint32_t count = t->identity.partitions;
  bool has_goals =
      f->state.span.is_open && sdm_table_has_goals(f, count, t->store->env.incarnation);
  int rc = has_goals ? 0 : take_cut(t, u);
  while (rc == 0 && f->state.span.partition < count) {
    u->partition = f->state.span.partition;
    u->goal = f->goals[u->partition];
    rc = update_partition(t, u);
    if (rc == 0) f->state.span.partition++;
    if (rc == NEEDS_CUT) rc = take_cut(t, u);
  }
  return rc == 0 ? sdm_table_publish(t, true) : rc;
}

/* Whether the logs have nothing new but the caller's records, so that no cut is needed. */
static bool lacks_only_own(sdm_table *t, const update *u) {
  size_t found = 0;
  for (uint32_t i = 0; i < t->identity.partitions; i++) {
    sdm_table_partition p;
    sdm_log *log = u->topic->logs[i];
    bool is_open = log && !atomic_load(&log->control->deleted);
    if (!is_open && sdm_topic_log(u->topic, (int32_t)i, u->now, &log) != 0) return false;
    if (sdm_table_read_partition(t->file, i, &p) != 0) return false;
    size_t count = own_records(t, u, i, &p, &(const sdm_record *){NULL});
    if (!sdm_table_lags_by(log, &p, (int64_t)count)) return false;
    found += count;
  }
  return found == u->own_count;
}

static int publish_own(sdm_table *t, const update *u) {
  SDM_ASSERT(!t->file->state.span.is_open);
  sdm_table_partition p;
  int rc = u->own_count > 1 ? sdm_table_begin_span(t->file) : 0;
  for (size_t i = 0; rc == 0 && i < u->own_count; i++) {
    uint32_t index = (uint32_t)u->own_partitions[i];
    if (i == 0 || u->own_partitions[i - 1] != u->own_partitions[i]) {
      rc = sdm_table_read_partition(t->file, index, &p);
    }
    if (rc == 0) rc = apply_own(t, u, index, &p, &u->own[i]);
  }
  if (rc == 0) rc = sdm_table_publish(t, true);
  if (rc == SDM_TABLE_DONE) t->file->is_settled = u->own_count > 0;
  return rc;
}

static int update_locked(sdm_table *t, void *context) {
  update *u = context;
  sdm_table_progress *progress = u->progress;
  const sdm_table_state *s = &t->file->state;
  if (progress->build != t->file->header.build) {
    *progress = (sdm_table_progress){t->file->header.build, s->cuts + 1};
    close_reader(t);
  }
  /* A rewrite must advance faster than the heap grows. */
  u->budget = (int64_t)sdm_table_step_size(t->file) / (s->next_seed ? 12 : 1);
  bool is_done = s->published_cut >= progress->cut;
  if (!is_done && sdm_table_ends_precede(t, u->topic, u->own, u->own_partitions, u->own_count)) {
    int rc = publish_own(t, u);
    if (rc == SDM_TABLE_DONE) sdm_table_ends_advance(t, u->own_partitions, u->own_count);
    return rc;
  }
  if (!s->span.is_open && (is_done || lacks_only_own(t, u))) return publish_own(t, u);
  if (is_done && s->ready) return sdm_table_attach(t);
  int rc = finish_span(t, u);
  /* The span that it found open may end before records that this update must apply. */
  return rc == 0 && s->published_cut < progress->cut ? SDM_TABLE_MORE : rc;
}

static int step_if_room(sdm_table *t, update *u, int wait_ms) {
  const char *root = t->store->env.root;
  int rc = sdm_table_check_stall(&t->full_disk, t->file, root);
  if (rc != 0) return rc;
  rc = sdm_table_step(t, wait_ms, update_locked, u);
  if (rc == SDM_DISK_FULL) sdm_table_note_stall(&t->full_disk, t->file, root);
  return rc;
}

static int step(sdm_table *t, update *u, int wait_ms) {
  int rc = sdm_store_check_writable(t->store);
  if (rc == 0) rc = sdm_topic_partitions(u->topic);
  if (rc > 0) {
    sdm_table_set_partitioning(t, u->topic->partitioning);
    t->may_sort = true;
    rc = u->own_count == 0 && is_current(t, u) ? 0 : step_if_room(t, u, wait_ms);
  }
  if (rc != SDM_TABLE_MORE) close_reader(t);
  bool is_fetching = rc == SDM_TABLE_LOCKED && t->stalled_since_ms == 0;
  if (is_fetching && wait_ms > 0) sdm_sleep(0.001);
  return rc;
}

int sdm_table_update_step(sdm_table *t, sdm_topic *topic, sdm_table_progress *progress, int wait_ms,
                          int64_t now) {
  return step(t, &(update){.topic = topic, .progress = progress, .now = now}, wait_ms);
}

const sdm_table_ends *sdm_table_update_now(sdm_table *t, sdm_topic *topic, int64_t now) {
  if (sdm_store_check_writable(t->store) != 0 || sdm_topic_check(topic) != 0) return NULL;
  const sdm_table_ends *ends = sdm_table_known_ends(t, topic);
  if (ends) return ends;
  int rc = sdm_table_update_step(t, topic, &(sdm_table_progress){0}, 0, now);
  return rc == SDM_TABLE_DONE ? sdm_table_known_ends(t, topic) : NULL;
}

int sdm_table_put_in_turn(sdm_table *t, sdm_topic *topic, sdm_table_write *w,
                          const sdm_table_place *place, int64_t now, int *status) {
  sdm_table_progress progress = {0};
  update u = {topic, &progress, now, .own = &w->record, .own_partitions = &w->partition};
  u.own_count = 1;
  u.own_place = place;
  int rc = sdm_table_append(topic, w, now);
  if (rc != 1) return rc;
  t->writes++;
  *status = step(t, &u, 0);
  return 1;
}

/* A writer that finds another's record unapplied must read the log, so they take turns. Those that
** wait for the disk do not, since they share one flush. */
int sdm_table_put(sdm_table *t, sdm_topic *topic, sdm_table_write *w, int64_t now, int *status) {
  _Atomic uint32_t *turn = w->flags & SDM_SYNC ? NULL : sdm_table_take_turn(t);
  int rc = sdm_table_put_in_turn(t, topic, w, NULL, now, status);
  if (turn) sdm_turn_leave(turn);
  return rc;
}

int sdm_table_committed(sdm_table *t, sdm_topic *topic, const sdm_record *records,
                        const int32_t *partitions, size_t count, int64_t now) {
  sdm_table_progress progress = {0};
  update u = {topic, &progress, now, .own = records, .own_partitions = partitions};
  int64_t work = 0;
  for (size_t i = 0; i < count; i++) {
    const sdm_record *r = &records[i];
    work += (int64_t)SDM_TABLE_ENTRY_COST + r->key_size + r->value_size + r->headers_size;
  }
  t->writes += count + (uint64_t)work / 1024; /* Large values fill a file as many small ones do. */
  u.own_count = work <= SDM_TABLE_STEP / 3 ? count : 0; /* More are read back in several steps. */
  return step(t, &u, 0);
}
