#include "convert/views.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "convert/records.h"

#define READY_KEY_PREFIX "ready/"
#define MEMO_COMPLETE_KEY "c"
#define MEMO_FAILED_PREFIX "failed/"

enum { NAME_ROOM = 256, ID_ROOM = 2 * sizeof(sdm_uuid) + 1 };

/* The views of two scripts can read each other, so a chain of inputs need not end. */
enum { INPUT_DEPTH_MAX = 16 };

typedef struct found_view {
  sdm_uuid id;
  sdm_view_status status;
} found_view;

/* ---- the current values of __sediment_jobs ---- */

typedef struct saved_key {
  char *key;
  char *value; /* NULL once it is deleted */
} saved_key;

static saved_key *keys_of(const sdm_buf *saved) { return (saved_key *)saved->data; }
static size_t count_of(const sdm_buf *saved) { return saved->size / sizeof(saved_key); }

static void free_keys(sdm_buf *saved) {
  for (size_t i = 0; i < count_of(saved); i++) {
    sdm_free(keys_of(saved)[i].key);
    sdm_free(keys_of(saved)[i].value);
  }
  sdm_buf_free(saved);
}

/* Returns NULL without memory. */
static saved_key *find_or_add(sdm_buf *saved, const sdm_record *r) {
  for (size_t i = 0; i < count_of(saved); i++) {
    if (sdm_key_is(r, keys_of(saved)[i].key)) return &keys_of(saved)[i];
  }
  saved_key added = {.key = sdm_format("%.*s", (int)r->key_size, (const char *)r->key)};
  if (added.key && sdm_buf_append(saved, &added, sizeof added) == 0)
    return &keys_of(saved)[count_of(saved) - 1];
  sdm_free(added.key);
  return NULL;
}

static int keep_latest(void *saved, const sdm_record *r) {
  if (!sdm_key_begins_with(r, SDM_JOB_KEY_PREFIX) && !sdm_key_begins_with(r, READY_KEY_PREFIX))
    return 0;
  saved_key *k = find_or_add(saved, r);
  if (!k) return sdm_no_memory();
  sdm_free(k->value);
  k->value = r->value ? sdm_value_text(r) : NULL;
  return r->value && !k->value ? sdm_no_memory() : 0;
}

/* ---- one view ---- */

/* A topic that may be a view, with the texts by which a job would name it. */
typedef struct candidate {
  const char *name;
  char id[ID_ROOM];
  char memo[NAME_ROOM + sizeof ".memo"];
  char ready_key[sizeof READY_KEY_PREFIX + NAME_ROOM];
  char name_and_id[NAME_ROOM + ID_ROOM + 1];
} candidate;

/* What a key of __sediment_jobs says about a candidate. Several groups may have had the view, and
** the highest value counts. */
typedef enum evidence {
  NO_VIEW,
  WAS_NOT_BUILT,
  IS_EMPTY_IN_FAILING_JOB,
  IS_BUILDING,
  WAS_BUILT,
  SAVED_AS_UNREADY,
  SAVED_AS_READY,
} evidence;

/* Returns false unless the topic has a memo. */
static bool describe(sdm_store *s, const sdm_topic_entry *e, candidate *c) {
  sdm_topic_entry memo;
  c->name = e->name;
  snprintf(c->memo, sizeof c->memo, "%s.memo", e->name);
  if (e->state != SDM_TOPIC_LIVE || !sdm_store_copy_topic(s, c->memo, &memo)) return false;
  for (size_t i = 0; i < sizeof e->id.bytes; i++)
    snprintf(c->id + 2 * i, 3, "%02x", e->id.bytes[i]);
  snprintf(c->ready_key, sizeof c->ready_key, READY_KEY_PREFIX "%s", e->name);
  snprintf(c->name_and_id, sizeof c->name_and_id, "%s:%s", e->name, c->id);
  return true;
}

/* Releases 0.7.0 and 0.8.0 saved only the state of the whole script. */
static evidence of_whole_script(const char *record, const candidate *c) {
  bool has_view =
      sdm_job_lists(record, "declared", c->memo) && sdm_job_lists(record, "ids", c->name_and_id);
  if (!has_view) return NO_VIEW;
  if (sdm_job_word(record, "loading")) return WAS_NOT_BUILT;

  const char *failing = sdm_job_word(record, "failing");
  bool has_had_rows = sdm_job_lists(record, "outputs", c->name);
  if (!has_had_rows && failing && *failing != '0') return IS_EMPTY_IN_FAILING_JOB;
  return sdm_job_word(record, "building") ? IS_BUILDING : WAS_BUILT;
}

static evidence of_key(const saved_key *k, const candidate *c) {
  if (!k->value) return NO_VIEW;
  if (strcmp(k->key, c->ready_key) == 0) return strcmp(k->value, c->id) ? NO_VIEW : SAVED_AS_READY;
  if (!sdm_job_word(k->value, "views")) return NO_VIEW;
  if (sdm_job_lists(k->value, "unready", c->name)) return SAVED_AS_UNREADY;
  return of_whole_script(k->value, c);
}

typedef struct memo_facts {
  bool is_complete;
  bool has_failure;     /* the last record about a failure has not ended one */
  char from[NAME_ROOM]; /* the view's input, once it is complete */
} memo_facts;

static int note_fact(void *context, const sdm_record *r) {
  memo_facts *memo = context;
  if (sdm_key_begins_with(r, MEMO_FAILED_PREFIX)) memo->has_failure = r->value != NULL;
  if (!sdm_key_is(r, MEMO_COMPLETE_KEY)) return 0;
  memo->is_complete = r->value != NULL;
  if (!r->value) return 0;
  char *text = sdm_value_text(r);
  if (!text) return sdm_no_memory();
  if (sscanf(text, "%*s %*s %255s", memo->from) != 1) memo->from[0] = '\0';
  sdm_free(text);
  return 0;
}

static evidence best_evidence(const sdm_buf *saved, const candidate *c) {
  evidence best = NO_VIEW;
  for (size_t i = 0; i < count_of(saved); i++) {
    evidence found = of_key(&keys_of(saved)[i], c);
    if (found > best) best = found;
  }
  return best;
}

/* Returns the status, or a failure. The memo decides where the record describes only the script.
** A view is not built if no build has completed it, or if it is empty because its rows have failed,
** or those of its input. */
static int status_of(sdm_store *s, const sdm_buf *saved, const sdm_topic_entry *e, int64_t now,
                     int depth) {
  candidate c;
  evidence best = describe(s, e, &c) ? best_evidence(saved, &c) : NO_VIEW;
  if (best == NO_VIEW) return SDM_VIEW_NONE;
  if (best == WAS_BUILT || best == SAVED_AS_READY) return SDM_VIEW_READY;
  if (best == WAS_NOT_BUILT || best == SAVED_AS_UNREADY) return SDM_VIEW_NEW;

  memo_facts memo = {0};
  int rc = sdm_visit_records(s, c.memo, now, note_fact, &memo);
  if (rc < 0) return sdm_is_lasting_failure(rc) ? SDM_VIEW_NONE : rc;
  if (!memo.is_complete) return SDM_VIEW_NEW;
  if (best == IS_BUILDING) return SDM_VIEW_READY;
  if (memo.has_failure) return SDM_VIEW_NEW;

  sdm_topic_entry input;
  if (depth == INPUT_DEPTH_MAX || !sdm_store_copy_topic(s, memo.from, &input))
    return SDM_VIEW_READY;
  rc = status_of(s, saved, &input, now, depth + 1);
  return rc == SDM_VIEW_NONE ? SDM_VIEW_READY : rc;
}

static int remember(sdm_store *s, const sdm_buf *saved, const sdm_topic_entry *e, int64_t now) {
  int status = status_of(s, saved, e, now, 0);
  if (status < 0) return status;
  if (status == SDM_VIEW_NONE) return 0;
  found_view view = {.id = e->id, .status = (sdm_view_status)status};
  sdm_mutex_lock(&s->lock);
  int rc = sdm_buf_append(&s->found_views, &view, sizeof view);
  sdm_mutex_unlock(&s->lock);
  return rc;
}

/* ---- all views ---- */

static bool has_candidate(sdm_store *s, const sdm_topic_entry *topics, size_t count) {
  candidate c;
  for (size_t i = 0; i < count; i++) {
    if (describe(s, &topics[i], &c)) return true;
  }
  return false;
}

/* A job also gives a status to each view that has none, so an unreadable log is skipped. */
static int find_among(sdm_store *s, const sdm_topic_entry *topics, size_t count, int64_t now) {
  sdm_buf saved = {0};
  int rc = sdm_visit_records(s, SDM_JOBS_TOPIC, now, keep_latest, &saved);
  for (size_t i = 0; rc == 0 && i < count; i++) rc = remember(s, &saved, &topics[i], now);
  free_keys(&saved);
  return sdm_is_lasting_failure(rc) ? 0 : rc;
}

int sdm_find_views(sdm_store *s, int64_t now) {
  sdm_topic_entry *topics = NULL;
  size_t count = 0;
  int rc = sdm_store_copy_topics(s, &topics, &count);
  if (rc == 0 && has_candidate(s, topics, count)) rc = find_among(s, topics, count, now);
  sdm_free(topics);
  return rc;
}

sdm_view_status sdm_found_view_status(const sdm_store *s, const sdm_topic_entry *e) {
  const found_view *views = (const found_view *)s->found_views.data;
  for (size_t i = 0; i < s->found_views.size / sizeof *views; i++) {
    if (memcmp(&views[i].id, &e->id, sizeof e->id) == 0) return views[i].status;
  }
  return SDM_VIEW_NONE;
}
