#include "store/table/update.h"

#include <string.h>

#include "log/journal/parts.h"
#include "log/read/reader.h"
#include "store/topic.h"
#include "table/expiry.h"
#include "table/rewrite.h"
#include "table/sync.h"
#include "table/tree.h"

enum { READER_COST = SDM_TABLE_STEP / 16, GROUP_BYTES = 4096 };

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
  const sdm_record *appended;
  uint32_t appended_to;
} update;

int sdm_table_open(sdm_topic *topic, sdm_table **out) {
  int rc = sdm_topic_check(topic);
  return rc < 0 ? rc : sdm_table_new(topic->store, topic->entry.name, topic->entry.id.bytes, out);
}

static bool is_caught_up(sdm_log *log, const sdm_table_partition *p) {
  return p->position == sdm_log_visible_end(log) && p->start == sdm_log_start(log) &&
         p->purge_floor == atomic_load(&log->control->purge_floor) && p->checked >= p->position &&
         p->verified == log->incarnation && sdm_log_check_page(log) == 0;
}

static bool is_current(sdm_table *t, const update *u) {
  sdm_table_file *f = sdm_table_view(t);
  sdm_table_state state;
  if (!f || f != t->file || f->corrupt || t->full || sdm_table_file_is_retired(f)) return false;
  for (uint32_t i = 0; i < t->identity.partitions; i++) {
    sdm_table_partition p;
    sdm_log *log;
    if (sdm_topic_log(u->topic, (int32_t)i, u->now, &log) != 0) return false;
    if (sdm_table_read_partition(f, i, &p) != 0 || !is_caught_up(log, &p)) return false;
  }
  return sdm_table_read_state(f, &state) == 0 && !state.expiring &&
         !sdm_table_must_convert(t, &state) && !sdm_table_needs_rewrite(&f->header, &state);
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
                        sdm_log_bounds *b, bool *is_complete) {
  int rc = sdm_log_get_bounds(log, b);
  if (rc != 0) return rc;
  if (u->progress->target < 0) u->progress->target = b->log_end_offset;
  sdm_sync_log bounds = {b->log_start_offset, b->log_end_offset, b->purge_floor, b->rewritten_end};
  sdm_sync_table place = {p->position, p->checked, p->start, .is_empty = p->last_offset < 0,
                          .reads = p->position >= u->progress->target};
  sdm_sync_action action = sdm_sync_next(&bounds, &place);
  bool verified = p->verified == log->incarnation;
  if (!verified) u->budget -= READER_COST;
  if (action == SDM_SYNC_AHEAD || (!verified && !sdm_table_has_last_record(log, b, p))) {
    return sdm_table_discard(t, sdm_fail(SDM_CORRUPT, "the table is ahead of %s", log->dir));
  }
  if (action == SDM_SYNC_MISSED) {
    return sdm_table_discard(
        t, sdm_fail(SDM_RESYNC, "compaction has removed unread tombstones from %s", log->dir));
  }
  *is_complete = action == SDM_SYNC_FINISH;
  p->checked = sdm_sync_checked(&bounds, &place);
  p->verified = log->incarnation;
  return sdm_table_set_bounds(t->file, u->progress->partition, p, bounds.start, bounds.purge_floor);
}

static void close_reader(sdm_table *t) {
  sdm_reader_close(t->reader);
  t->reader = NULL;
}

static int open_reader(sdm_table *t, update *u, sdm_log *log, int64_t from, int64_t to) {
  if (t->reader && t->reader_log == log && sdm_reader_position(t->reader) == from) return 0;
  close_reader(t);
  t->reader_log = log;
  t->reader_end = to;
  u->budget -= READER_COST;
  return sdm_reader_open(log, from, to, SDM_READ_NO_WAIT, &t->reader); /* It holds the lock. */
}

static int apply_group(sdm_table *t, uint32_t index, sdm_table_partition *p, group *g) {
  const void *slots[SDM_TABLE_GROUP];
  int count = g->count, rc = 0;
  g->count = 0;
  g->used = 0;
  for (int i = 0; i < count; i++) {
    const sdm_record *r = &g->records[i];
    slots[i] = r->key_size < 0 ? NULL : sdm_table_home(t->file, r->key, (size_t)r->key_size);
  }
  sdm_table_prefetch_all(slots, count);
  for (int i = 0; rc == 0 && i < count; i++) rc = sdm_table_apply(t, index, p, &g->records[i]);
  return rc;
}

static const void *keep(group *g, const void *bytes, int32_t size) {
  if (size <= 0) return bytes;
  g->used += size;
  return memcpy(g->bytes + g->used - size, bytes, (size_t)size);
}

/* Returns false if the group must be applied before the next read. */
static bool add_to_group(group *g, const sdm_record *r) {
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
  sdm_table_progress *progress = u->progress;
  sdm_record r;
  group g;
  int rc, status;
  g.count = 0;
  g.used = 0;
  while ((status = sdm_reader_next(t->reader, &r)) == 1) {
    if (!add_to_group(&g, &r) && (rc = apply_group(t, progress->partition, p, &g)) != 0) return rc;
    u->budget -= (int64_t)SDM_TABLE_ENTRY_COST + r.key_size + r.value_size + r.headers_size;
    if (u->budget <= 0) break;
  }
  if ((rc = apply_group(t, progress->partition, p, &g)) != 0) return rc;
  if (status != 0) return status < 0 ? status : 0;
  p->position = sdm_reader_position(t->reader);
  /* An open transaction ends the read early. */
  if (t->reader_end >= progress->target) progress->target = p->position;
  close_reader(t);
  return 0;
}

/* Assumes that the partitions are alike, because opening them all would make a long step. */
static double fraction_read(const sdm_table *t, const update *u, const sdm_table_partition *p) {
  double offsets = (double)(t->reader_end - p->start) + 1;
  double part = (double)(p->position - p->start) / offsets;
  return (u->progress->partition + part) / t->identity.partitions;
}

static int update_partition(sdm_table *t, update *u) {
  sdm_table_progress *progress = u->progress;
  sdm_table_partition p;
  sdm_log_bounds b;
  sdm_log *log;
  int rc = sdm_topic_log(u->topic, (int32_t)progress->partition, u->now, &log);
  if (rc == 0) rc = sdm_table_read_partition(t->file, progress->partition, &p);
  if (rc != 0 || is_caught_up(log, &p)) return rc;
  if (u->budget <= 0) return SDM_TABLE_MORE;
  bool is_complete = false;
  while ((rc = check_bounds(t, u, log, &p, &b, &is_complete)) == 0 && !is_complete) {
    if (u->budget <= 0) return SDM_TABLE_MORE;
    rc = open_reader(t, u, log, p.position, b.log_end_offset);
    if (rc == 0) rc = read_records(t, u, &p);
    t->fraction_read = fraction_read(t, u, &p);
    if (rc == 0) continue;
    if (rc == SDM_WOULD_BLOCK) return SDM_TABLE_LOCKED;
    close_reader(t);
    return rc == SDM_OFFSET_OUT_OF_RANGE && sdm_log_start(log) > p.start ? SDM_TABLE_MORE : rc;
  }
  return rc;
}

static int apply_appended(sdm_table *t, const update *u) {
  sdm_table_partition p;
  int rc = sdm_table_read_partition(t->file, u->appended_to, &p);
  if (rc != 0 || p.position != u->appended->offset || p.checked != p.position) return rc;
  if (p.verified != t->store->env.incarnation) return 0;
  p.checked++;
  return sdm_table_apply(t, u->appended_to, &p, u->appended);
}

static int update_locked(sdm_table *t, void *context) {
  update *u = context;
  sdm_table_progress *progress = u->progress;
  if (progress->build != t->file->header.build) {
    *progress = (sdm_table_progress){.build = t->file->header.build, .target = -1};
    close_reader(t);
  }
  /* A rewrite must advance faster than the heap grows. */
  u->budget = (int64_t)sdm_table_step_size(t->file) / (t->file->state.next_seed ? 12 : 1);
  int rc = u->appended ? apply_appended(t, u) : 0;
  while (rc == 0 && progress->partition < t->identity.partitions) {
    if ((rc = update_partition(t, u)) != 0) break;
    progress->partition++;
    progress->target = -1;
  }
  return rc == 0 ? sdm_table_publish(t) : rc;
}

static int step(sdm_table *t, update *u, int wait_ms) {
  int rc = sdm_store_check_writable(t->store);
  if (rc == 0) rc = sdm_topic_partitions(u->topic);
  if (rc > 0) {
    sdm_table_set_partitioning(t, u->topic->partitioning);
    rc = !u->appended && is_current(t, u) ? 0 : sdm_table_step(t, wait_ms, update_locked, u);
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

int sdm_table_appended(sdm_table *t, sdm_topic *topic, uint32_t partition, const sdm_record *r,
                       int64_t now) {
  sdm_table_progress progress = {0};
  update u = {topic, &progress, now, .appended = r, .appended_to = partition};
  return step(t, &u, 0);
}

int sdm_table_committed(sdm_table *t, sdm_topic *topic, const sdm_record *records,
                        const int32_t *partitions, size_t count, int64_t now) {
  (void)records, (void)partitions, (void)count;
  return sdm_table_update_step(t, topic, &(sdm_table_progress){0}, 0, now);
}
