#include "store/task/task.h"

#include <string.h>

#include "base/mem.h"
#include "store/transaction/shrink.h"
#include "store/table/kv.h"
#include "store/table/sweep.h"
#include "store/table/update.h"
#include "store/topic.h"

/* A topic handle belongs to one thread, so the task opens its own. */
typedef struct topic_task {
  sdm_task task;
  int (*work)(const struct topic_task *, sdm_topic *);
  sdm_store *store; /* It finishes its tasks before it closes. */
  char name[SDM_TOPIC_NAME_MAX + 1];
  sdm_uuid id;
  int64_t now, count;
  int32_t partition;
  sdm_topic_kind kind;
  sdm_view_status status;
  bool purges;
  sdm_snapshot_writer *writer;
} topic_task;

static int run(sdm_task *task) {
  topic_task *k = (topic_task *)task;
  sdm_topic *t = NULL;
  int rc = sdm_topic_open_with(k->store, k->name, NULL, NULL, k->now, &t);
  if (rc == 0 && memcmp(&t->entry.id, &k->id, sizeof k->id) != 0)
    rc = sdm_store_topic_deleted(k->name);
  if (rc == 0) rc = k->work(k, t);
  sdm_snapshot_writer_free(k->writer);
  sdm_topic_release(t);
  return rc;
}

int sdm_task_submit(sdm_store *s, sdm_task *task, sdm_task **out) {
  sdm_flusher *f;
  int rc = sdm_store_check_writable(s);
  if (rc == 0) rc = sdm_store_flusher(s, &f);
  if (rc == 0) sdm_flusher_submit(f, *out = task);
  if (rc != 0) sdm_free(task);
  return rc;
}

static topic_task *new_task(sdm_topic *t, const topic_task *fields) {
  topic_task *k = sdm_malloc(sizeof *k);
  if (!k) return NULL;
  *k = *fields;
  k->task.run = run;
  k->store = t->store;
  k->id = t->entry.id;
  memcpy(k->name, t->entry.name, sizeof k->name);
  return k;
}

static int begin(sdm_topic *t, const topic_task *fields, sdm_task **out) {
  topic_task *k = new_task(t, fields);
  return k ? sdm_task_submit(t->store, &k->task, out) : sdm_no_memory();
}

/* Returns the end that must be reserved, or 0. */
static int64_t unreserved_end(const sdm_log *l, int64_t count) {
  int64_t end = atomic_load(&l->control->log_end);
  if (end >= INT64_MAX - count) return 0;
  return end + count > atomic_load(&l->control->reserved_end) ? end + count : 0;
}

static int reserve(const topic_task *k, sdm_topic *t) {
  sdm_log *l;
  int rc = sdm_topic_log(t, k->partition, k->now, &l);
  if (rc == 0) rc = sdm_log_check_writable(l);
  return rc == 0 ? sdm_log_reserve_locked(l, unreserved_end(l, k->count)) : rc;
}

int sdm_task_reserve(sdm_topic *t, int32_t partition, int64_t count, int64_t now, sdm_task **out) {
  sdm_log *l;
  *out = NULL;
  int rc = sdm_topic_log(t, partition, now, &l);
  if (rc == 0) rc = sdm_log_check_writable(l);
  if (rc != 0 || unreserved_end(l, count) == 0) return rc;
  topic_task k = {.work = reserve, .now = now, .partition = partition, .count = count};
  return begin(t, &k, out);
}

static int enable_expiry(const topic_task *k, sdm_topic *t) { return sdm_sweep_enable(t, k->now); }

int sdm_task_enable_expiry(sdm_topic *t, int64_t now, sdm_task **out) {
  *out = NULL;
  int rc = sdm_topic_check(t);
  if (rc != 0 || sdm_config_sets_expiry(&t->entry.config)) return rc;
  return begin(t, &(topic_task){.work = enable_expiry, .now = now}, out);
}

static int add_partitions(const topic_task *k, sdm_topic *t) {
  sdm_setting count = {"partitions", {.type = SDM_VALUE_INT, .integer = k->count}};
  return sdm_topic_alter(t, &(sdm_settings){&count, 1}, NULL, 0, k->now);
}

int sdm_task_add_partitions(sdm_topic *t, int64_t count, int64_t now, sdm_task **out) {
  *out = NULL;
  return begin(t, &(topic_task){.work = add_partitions, .now = now, .count = count}, out);
}

static int claim_kind(const topic_task *k, sdm_topic *t) {
  return sdm_topic_claim_kind(t, k->kind);
}

int sdm_task_claim_kind(sdm_topic *t, sdm_topic_kind kind, int64_t now, sdm_task **out) {
  *out = NULL;
  int rc = sdm_topic_lacks_kind(t, kind);
  if (rc <= 0) return rc;
  return begin(t, &(topic_task){.work = claim_kind, .now = now, .kind = kind}, out);
}

static int set_view_status(const topic_task *k, sdm_topic *t) {
  return sdm_topic_set_view_status(t, k->status);
}

int sdm_task_set_view_status(sdm_topic *t, sdm_view_status status, int64_t now, sdm_task **out) {
  *out = NULL;
  return begin(t, &(topic_task){.work = set_view_status, .now = now, .status = status}, out);
}

static int reopen_table(const topic_task *k, sdm_topic *t) {
  (void)k;
  sdm_table *table = NULL;
  int rc = sdm_table_open(t, &table);
  if (rc == 0) rc = sdm_table_reopen(table, SDM_TABLE_WAIT_MS);
  sdm_table_free(table);
  return rc < 0 ? rc : 0;
}

int sdm_task_reopen_table(sdm_table *table, sdm_topic *t, int64_t now, sdm_task **out) {
  *out = NULL;
  if (!sdm_table_must_reopen(table)) return 0;
  return begin(t, &(topic_task){.work = reopen_table, .now = now}, out);
}

static int commit_snapshot(const topic_task *k, sdm_topic *t) {
  return sdm_snapshot_commit(k->writer, t, k->now, &(int64_t){0});
}

int sdm_task_commit_snapshot(sdm_snapshot_writer *w, sdm_topic *t, int64_t now, sdm_task **out) {
  *out = NULL;
  return begin(t, &(topic_task){.work = commit_snapshot, .now = now, .writer = w}, out);
}

static int shrink(const topic_task *k, sdm_topic *t) {
  return sdm_topic_shrink(t, k->purges, k->now);
}

int sdm_task_shrink(sdm_topic *t, bool purges, int64_t now, sdm_task **out) {
  sdm_store *s = t->store;
  *out = NULL;
  int rc = sdm_store_check_writable(s);
  if (rc != 0) return rc;
  sdm_mutex_lock(&s->lock);
  if (!s->shrinker) rc = sdm_flusher_start(NULL, &s->shrinker);
  sdm_mutex_unlock(&s->lock);
  if (rc != 0) return rc;
  topic_task *k = new_task(t, &(topic_task){.work = shrink, .now = now, .purges = purges});
  if (!k) return sdm_no_memory();
  sdm_flusher_submit(s->shrinker, *out = &k->task);
  return 0;
}
