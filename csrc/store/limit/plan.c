#include "store/limit/plan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cleaner/policy.h"
#include "store/groups/holds.h"
#include "store/limit/usage.h"

typedef struct partition {
  sdm_log *log; /* NULL if it was not needed or cannot be opened */
  sdm_segment **segments;
  int64_t *bytes; /* of all files of each segment */
  size_t count;
  size_t first, next, end; /* The segments from `first` up to `end` may go, and up to `next` do. */
  int64_t gone;            /* the bytes before `first` */
} partition;

typedef struct topic_size {
  const char *name;
  int64_t bytes;
} topic_size;

typedef struct planner {
  sdm_store *store;
  const sdm_limit_request *request;
  sdm_limit_plan *plan;
  partition *donors; /* the partitions that have a segment to give */
  size_t donor_count, donor_capacity;
  topic_size *unenrolled; /* has room for every topic */
  size_t unenrolled_count;
  const char *held_topic; /* one in which a group or a script holds a closed segment */
} planner;

static void release(partition *p) {
  sdm_segments_unref(p->segments, p->count);
  sdm_free(p->bytes);
  if (p->log) sdm_log_unref(p->log);
}

/* ---- what may go ---- */

static int compare_base(const void *key, const void *item) {
  int64_t a = *(const int64_t *)key, b = (*(sdm_segment *const *)item)->base_offset;
  return (a > b) - (a < b);
}

static void add_file(void *context, int64_t base_offset, int64_t bytes) {
  partition *p = context;
  sdm_segment **found = bsearch(&base_offset, p->segments, p->count, sizeof found, compare_base);
  if (found) p->bytes[found - p->segments] += bytes;
}

static int64_t assumed_start(const sdm_limit_request *r, const char *topic, int32_t index) {
  for (const sdm_limit_start *s = r->starts; r->starts && s < r->starts + r->start_count; s++) {
    if (s->partition == index && strcmp(s->topic, topic) == 0) return s->offset;
  }
  return 0;
}

/* Retention deletes the active segment too, once all its records have expired. */
static void skip_deleted(partition *p, int64_t start) {
  int64_t end = INT64_MAX;
  if (start > 0) sdm_log_latest(p->log, &end);
  for (; p->first < p->count; p->first++) {
    bool is_active = p->first + 1 == p->count;
    if ((is_active ? end : p->segments[p->first + 1]->base_offset) > start) break;
    p->gone += p->bytes[p->first];
  }
  p->next = p->end = p->first;
}

/* As in retention, a segment is described as the oldest, and a script that fails holds all. */
static size_t end_by_script(const partition *p, const sdm_log_config *cfg, int64_t now) {
  sdm_policy *policy = NULL;
  size_t end = p->end;
  int rc = sdm_policy_open(p->log, cfg, &policy);
  bool asks = rc == 0 && sdm_policy_asks(policy, SDM_POLICY_ASKS_SEGMENTS);
  for (size_t i = p->first; asks && rc == 0 && i + 1 < p->count; i++) {
    sdm_policy_segment about;
    sdm_verdict verdict = SDM_VERDICT_NONE;
    rc = sdm_policy_describe(p->log, p->segments + i, p->count - i, 0, now, &about);
    if (rc == 0) rc = sdm_policy_of_segment(policy, &about, &verdict);
    bool holds = verdict != SDM_VERDICT_NONE && verdict != SDM_VERDICT_DELETE;
    if (holds && i < end) end = i;
  }
  sdm_policy_close(policy);
  return rc == 0 ? end : p->first;
}

static void find_end(const planner *x, partition *p, const sdm_log_config *cfg) {
  sdm_holds holds = {.from = INT64_MAX};
  if (cfg->has_groups) sdm_holds_peek(x->store, p->log, NULL, x->request->now, &holds);
  while (p->end + 1 < p->count && p->segments[p->end + 1]->base_offset <= holds.from) p->end++;
  if (p->end > p->first) p->end = end_by_script(p, cfg, x->request->now);
}

/* A partition that cannot be opened gives nothing. Maintenance reports it anyway. */
static int list_segments(const planner *x, const sdm_topic_entry *t, int32_t index, partition *p) {
  sdm_log *log = NULL;
  sdm_segment **segments = NULL;
  size_t count = 0;
  if (sdm_store_log(x->store, t, index, x->request->now, &log) < 0) return 0;
  p->log = log;
  if (sdm_log_latest(log, &(int64_t){0}) < 0) return 0;
  if (sdm_log_segment_refs(log, INT64_MAX, &segments, &count) < 0) return 0;
  p->segments = segments;
  p->count = count;
  p->bytes = sdm_calloc(count + 1, sizeof *p->bytes);
  return p->bytes ? 0 : sdm_no_memory();
}

/* Takes over the partition if it returns 1. */
static int add_if_donor(planner *x, const partition *p) {
  if (p->end == p->first) return 0;
  partition *donors = sdm_grown(x->donors, x->donor_count, &x->donor_capacity, sizeof *donors);
  if (!donors) return sdm_no_memory();
  x->donors = donors;
  donors[x->donor_count++] = *p;
  return 1;
}

/* Segments are listed before their files are measured, and cut by offset. So two processes that
** plan at the same time select the same ones, and do not both free the excess. */
static int survey_partition(planner *x, const sdm_topic_entry *t, int32_t index,
                            const sdm_log_config *cfg) {
  partition p = {0};
  int64_t start = assumed_start(x->request, t->name, index);
  int rc = cfg->is_enrolled || start > 0 ? list_segments(x, t, index, &p) : 0;
  sdm_usage usage = sdm_usage_of_partition(x->store, t->name, index, p.bytes ? add_file : NULL, &p);
  if (p.bytes) skip_deleted(&p, start);
  x->plan->used += usage.lasting - p.gone;
  if (p.bytes && cfg->is_enrolled) {
    find_end(x, &p, cfg);
    if (p.end + 1 < p.count) x->held_topic = t->name;
    rc = add_if_donor(x, &p);
  }
  if (rc != 1) release(&p);
  return rc < 0 ? rc : 0;
}

static int survey_topic(planner *x, const sdm_topic_entry *t) {
  sdm_log_config cfg = {0};
  sdm_mutex_lock(&x->store->lock);
  sdm_config_effective(&t->config, &x->store->defaults, &cfg);
  sdm_mutex_unlock(&x->store->lock);
  int64_t before = x->plan->used;
  int rc = 0;
  for (int32_t p = 0; rc == 0 && p < t->partitions; p++) rc = survey_partition(x, t, p, &cfg);
  if (cfg.is_enrolled) return rc;
  x->unenrolled[x->unenrolled_count++] = (topic_size){t->name, x->plan->used - before};
  return rc;
}

/* ---- what does go ---- */

/* The time of the last append decides, because producers choose timestamps. */
static partition *oldest_donor(const planner *x) {
  partition *oldest = NULL;
  for (size_t i = 0; i < x->donor_count; i++) {
    partition *p = &x->donors[i];
    if (p->next == p->end) continue;
    int64_t written_ms = p->segments[p->next]->modified_ms;
    if (!oldest || written_ms < oldest->segments[oldest->next]->modified_ms) oldest = p;
  }
  return oldest;
}

static sdm_limit_cut cut_of(const partition *p, bool counts_records) {
  sdm_limit_cut cut = {.log = sdm_log_ref(p->log),
                       .from = p->segments[p->first]->base_offset,
                       .before = p->segments[p->next]->base_offset};
  for (size_t i = p->first; i < p->next; i++) {
    int64_t records = 0;
    if (counts_records) sdm_log_count_segment(p->log, p->segments[i], &records, NULL);
    sdm_segment_rest(p->segments[i]);
    cut.segments++;
    cut.bytes += p->bytes[i];
    cut.records += records;
  }
  return cut;
}

static int select_cuts(const planner *x) {
  sdm_limit_plan *plan = x->plan;
  plan->remaining = plan->used;
  for (partition *p; plan->remaining > plan->limit && (p = oldest_donor(x));) {
    plan->remaining -= p->bytes[p->next++];
  }
  plan->cuts = sdm_calloc(x->donor_count + 1, sizeof *plan->cuts);
  if (!plan->cuts) return sdm_no_memory();
  for (size_t i = 0; i < x->donor_count; i++) {
    const partition *p = &x->donors[i];
    if (p->next > p->first) plan->cuts[plan->count++] = cut_of(p, x->request->counts_records);
  }
  return 0;
}

/* ---- why it is not enough ---- */

static int largest_first(const void *a, const void *b) {
  const topic_size *x = a, *y = b;
  return x->bytes == y->bytes ? strcmp(x->name, y->name) : x->bytes < y->bytes ? 1 : -1;
}

static int name_unenrolled(const planner *x, sdm_buf *text) {
  enum { NAMES_END = 600 }; /* The message must stay readable. */
  size_t i = 0;
  int rc = 0;
  for (; rc >= 0 && i < x->unenrolled_count && text->size < NAMES_END; i++) {
    const char *lead = i == 0 ? "; not enrolled: " : ", ";
    rc = sdm_buf_printf(text, "%s%s", lead, x->unenrolled[i].name);
  }
  if (rc < 0 || i == x->unenrolled_count) return rc;
  return sdm_buf_printf(text, " and %zu more", x->unenrolled_count - i);
}

static int explain(const planner *x) {
  sdm_limit_plan *plan = x->plan;
  sdm_buf text = SDM_BUF_INIT;
  qsort(x->unenrolled, x->unenrolled_count, sizeof *x->unenrolled, largest_first);
  int rc = sdm_buf_printf(&text,
                          "store.max.bytes (%" PRId64 ") cannot be reached: %" PRId64
                          " bytes remain, because it deletes only closed segments of event topics "
                          "with retention.bytes",
                          plan->limit, plan->remaining);
  if (rc >= 0) rc = name_unenrolled(x, &text);
  if (rc >= 0 && x->held_topic) {
    rc = sdm_buf_printf(&text, "; a group or a script holds records of %s", x->held_topic);
  }
  if (rc >= 0) {
    snprintf(plan->message, sizeof plan->message, "%.*s", (int)text.size, (const char *)text.data);
  }
  sdm_buf_free(&text);
  for (size_t i = 0; rc >= 0 && i < x->unenrolled_count; i++) {
    rc = sdm_names_add(&plan->unenrolled, x->unenrolled[i].name);
  }
  return rc < 0 ? rc : 0;
}

static int plan_for(planner *x, const sdm_topic_entry *topics, size_t count) {
  x->unenrolled = sdm_calloc(count + 1, sizeof *x->unenrolled);
  if (!x->unenrolled) return sdm_no_memory();
  x->plan->used = sdm_usage_of_root(x->store).lasting - x->request->freed;
  int rc = 0;
  for (size_t i = 0; rc == 0 && i < count; i++) {
    if (topics[i].state == SDM_TOPIC_LIVE) rc = survey_topic(x, &topics[i]);
  }
  if (rc == 0) rc = select_cuts(x);
  if (rc == 0 && !sdm_limit_is_reachable(x->plan)) rc = explain(x);
  for (size_t i = 0; i < x->donor_count; i++) release(&x->donors[i]);
  sdm_free(x->donors);
  sdm_free(x->unenrolled);
  return rc;
}

/* Opens no partition and runs no script, which is enough for a store within its limit. */
static int measure(sdm_store *s, sdm_limit_plan *plan) {
  sdm_usage usage = {0};
  int rc = sdm_usage_of_store(s, &usage);
  plan->used = plan->remaining = usage.lasting;
  return rc;
}

int sdm_limit_plan_make(sdm_store *s, const sdm_limit_request *request, sdm_limit_plan *out) {
  *out = (sdm_limit_plan){.limit = -1};
  int rc = sdm_store_check(s);
  if (rc == 0) rc = sdm_store_refresh(s);
  if (rc < 0 || (out->limit = sdm_store_limit(s)) < 0) return rc < 0 ? rc : 0;
  if ((rc = measure(s, out)) < 0 || sdm_limit_is_reachable(out)) return rc;
  sdm_topic_entry *topics;
  size_t count;
  if ((rc = sdm_store_copy_topics(s, &topics, &count)) != 0) return rc;
  rc = plan_for(&(planner){.store = s, .request = request, .plan = out}, topics, count);
  sdm_free(topics);
  return rc;
}

void sdm_limit_plan_free(sdm_limit_plan *plan) {
  for (size_t i = 0; i < plan->count; i++) sdm_log_unref(plan->cuts[i].log);
  sdm_free(plan->cuts);
  sdm_names_clear(&plan->unenrolled);
  *plan = (sdm_limit_plan){.limit = -1};
}
