#include "store/table/ends.h"

#include "base/mem.h"
#include "log/journal/parts.h"
#include "store/topic.h"

#define LOAD(field) atomic_load_explicit(&(field), memory_order_acquire)

static uint32_t removals_of(sdm_control *c) {
  return (uint32_t)LOAD(sdm_control_key_removals(c)->ended);
}

bool sdm_table_lags_by(sdm_log *log, const sdm_table_partition *p, int64_t records) {
  return p->position + records == sdm_log_visible_end(log) && p->start == sdm_log_start(log) &&
         p->purge_floor == LOAD(log->control->purge_floor) && p->checked >= p->position &&
         p->removals == removals_of(log->control) && p->verified == log->incarnation &&
         sdm_log_check_page(log) == 0;
}

/* Returns 0 unless all partitions are open. A purge floor is at least -1. */
static uint64_t sum_of_bounds(const sdm_topic *topic) {
  uint64_t sum = 0;
  sdm_log *const *logs = topic->logs;
  for (int32_t left = topic->entry.partitions; left > 0; left--) {
    sdm_log *log = *logs++;
    if (!log || !log->writable) return 0;
    sdm_control *c = log->control;
    if (LOAD(c->deleted)) return 0;
    sum += (uint64_t)sdm_log_visible_end(log) + (uint64_t)LOAD(c->log_start) +
           (uint64_t)(LOAD(c->purge_floor) + 2) + removals_of(c);
  }
  return sum;
}

static bool describes(const sdm_table_ends *e, const sdm_table_file *f, const sdm_topic *topic) {
  return e->count == topic->entry.partitions && e->seed == f->header.seed &&
         sdm_table_is_latest(f, &e->state);
}

/* A result that must not be used again gets the seed of no file. */
static __attribute__((noinline)) bool verify(sdm_table *t, sdm_topic *topic) {
  sdm_table_ends *e = &t->ends;
  sdm_table_file *f = t->file;
  int32_t count = topic->entry.partitions;
  e->count = 0;
  if (count > e->capacity) {
    int64_t *offsets = sdm_realloc(e->offsets, (size_t)count * sizeof *offsets);
    if (!offsets) return false;
    e->offsets = offsets;
    e->capacity = count;
  }
  if (sdm_table_read_state(f, &e->state) != 0) return false;
  e->sum = e->starts = 0;
  e->seed = f->header.seed;
  for (int32_t i = 0; i < count; i++) {
    sdm_table_partition p;
    if (sdm_table_read_partition(f, (uint32_t)i, &p) != 0) return false;
    if (!sdm_table_lags_by(topic->logs[i], &p, 0)) return false;
    if (p.checked != p.position) e->seed = ~f->header.seed; /* A write could not advance both. */
    e->offsets[i] = p.position;
    e->starts += (uint64_t)p.start;
    e->sum += (uint64_t)p.position + (uint64_t)p.start + (uint64_t)(p.purge_floor + 2) + p.removals;
  }
  if (!sdm_table_is_latest(f, &e->state)) { /* The positions may belong to an open span. */
    e->seed = ~f->header.seed;
    if (sdm_table_read_state(f, &e->state) != 0) return false;
  }
  if (e->state.expiring || e->state.span.is_open) return false;
  e->count = count;
  return true;
}

static sdm_table_ends *check(sdm_table *t, sdm_topic *topic, uint64_t sum) {
  sdm_table_file *f = sum != 0 ? sdm_table_view(t) : NULL;
  if (!f || f != t->file || f->corrupt || sdm_table_file_is_retired(f)) return NULL;
  if (t->identity.partitions != (uint32_t)topic->entry.partitions) return NULL;
  if (describes(&t->ends, f, topic)) return sum == t->ends.sum ? &t->ends : NULL;
  return verify(t, topic) ? &t->ends : NULL;
}

sdm_table_ends *sdm_table_known_ends(sdm_table *t, sdm_topic *topic) {
  return check(t, topic, sum_of_bounds(topic));
}

sdm_table_ends *sdm_table_current_ends(sdm_table *t, sdm_topic *topic, int64_t now) {
  uint64_t sum = sum_of_bounds(topic);
  if (sum == 0 && sdm_table_view(t) && sdm_topic_logs(topic, now, &(sdm_log *const *){NULL}) > 0) {
    sum = sum_of_bounds(topic);
  }
  return check(t, topic, sum);
}

bool sdm_table_ends_precede(sdm_table *t, sdm_topic *topic, const sdm_record *records,
                            const int32_t *partitions, size_t count) {
  const sdm_table_ends *e = &t->ends;
  if (!describes(e, t->file, topic) || sum_of_bounds(topic) != e->sum + count) return false;
  for (size_t i = 0; i < count; i++) {
    bool follows = i > 0 && partitions[i - 1] == partitions[i];
    if (records[i].offset != (follows ? records[i - 1].offset + 1 : e->offsets[partitions[i]])) {
      return false;
    }
  }
  return true;
}

void sdm_table_ends_advance(sdm_table *t, const int32_t *partitions, size_t count) {
  for (size_t i = 0; i < count; i++) t->ends.offsets[partitions[i]]++;
  t->ends.sum += count;
  sdm_table_copy_state(&t->ends.state, &t->file->state);
}
