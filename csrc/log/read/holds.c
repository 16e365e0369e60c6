#include "log/read/holds.h"

#include "base/clock.h"
#include "log/read/reader.h"

/* Whether compaction and scripts wait for a group. A table without a script waits only for queues
** that need every record. Otherwise a stopped mirror would make it grow with each write. */
static bool keeps_values(const sdm_holds *h, size_t i, const sdm_log_config *cfg) {
  if (h->is_unknown || !(cfg->cleanup_policy & SDM_POLICY_COMPACT)) return true;
  if (h->of[i].kind != SDM_READER_OTHER) return h->of[i].kind == SDM_READER_QUEUE;
  return !h->is_table || cfg->policy_script[0] != '\0';
}

void sdm_holds_classify(sdm_holds *h, const sdm_log_config *cfg) {
  for (size_t i = 0; i < h->count; i++) h->of[i].tombstones_only = !keeps_values(h, i, cfg);
}

int64_t sdm_values_held_from(const sdm_log_config *cfg) {
  const sdm_holds *h = cfg->holds;
  if (!cfg->has_groups) return INT64_MAX;
  if (!h || h->is_unknown) return 0;
  int64_t from = INT64_MAX;
  for (size_t i = 0; i < h->count; i++) {
    if (keeps_values(h, i, cfg)) from = sdm_min(from, sdm_max(h->of[i].committed, 0));
  }
  return from;
}

static int64_t count_by_reading(sdm_log *l, int64_t from, int64_t to) {
  sdm_reader *reader = NULL;
  sdm_record r;
  int64_t count = 0;
  int rc = sdm_reader_open(l, from, to, SDM_READ_SPARING_CACHE, &reader);
  while (rc >= 0 && (rc = sdm_reader_next(reader, &r)) == 1) count++;
  sdm_reader_close(reader);
  return rc < 0 ? to - from : count;
}

/* The records in [from, to), which lies within the segment. That ends at `next`. */
static int64_t count_in(sdm_log *l, sdm_segment *s, int64_t next, int64_t from, int64_t to) {
  int64_t records = 0;
  int rc = sdm_log_count_segment(l, s, &records, NULL);
  sdm_segment_rest(s);
  if (rc < 0) return to - from;
  if (from == s->base_offset && to == next) return records;
  if (sdm_log_is_dense(l, s)) return sdm_max(0, sdm_min(to, s->base_offset + records) - from);
  return sdm_segment_is_remote(s) ? sdm_min(records, to - from) : count_by_reading(l, from, to);
}

static int64_t count_records(sdm_log *l, int64_t from, int64_t to) {
  int64_t count = 0;
  while (from < to) {
    sdm_segment *s = NULL;
    int64_t next = INT64_MAX;
    if (sdm_log_find(l, from, &s, &next) < 0) return count + to - from;
    if (s) count += count_in(l, s, next, from, sdm_min(to, next));
    sdm_segment_unref(s);
    from = next;
  }
  return count;
}

void sdm_holds_count_unread(const sdm_holds *h, sdm_log *l, int64_t to,
                            int64_t out[SDM_GROUPS_MAX]) {
  int64_t start = sdm_max(sdm_log_start(l), h->counted_to);
  for (size_t i = 0; i < h->count; i++) {
    out[i] = count_records(l, sdm_max(start, h->of[i].committed), to);
  }
}

void sdm_holds_add_lost(sdm_holds *h, sdm_log *l, int64_t to,
                        const int64_t unread[SDM_GROUPS_MAX]) {
  int64_t by_any = 0;
  for (size_t i = 0; i < h->count; i++) {
    h->of[i].lost += unread[i];
    by_any = sdm_max(by_any, unread[i]);
  }
  h->counted_to = sdm_max(h->counted_to, to);
  l->control->counters.unread_deleted += (uint64_t)by_any;
}
