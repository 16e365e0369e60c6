#include "convert/owners.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "log/read/reader.h"

#define JOB_KEY_PREFIX "job/"
#define QUEUE_IDENTITY_KEY "q"

sdm_topic_kind sdm_kind_by_suffix(const char *topic) {
  const char *suffix = strrchr(topic, '.');
  if (!suffix) return SDM_KIND_NONE;
  if (strcmp(suffix, ".memo") == 0) return SDM_KIND_MEMO;
  return strcmp(suffix, ".state") == 0 ? SDM_KIND_QUEUE : SDM_KIND_NONE;
}

static bool key_begins_with(const sdm_record *r, const char *prefix) {
  return r->key_size >= (int32_t)strlen(prefix) && memcmp(r->key, prefix, strlen(prefix)) == 0;
}

/* Returns a string that the caller frees, or NULL without memory. */
static char *value_text(const sdm_record *r) {
  return sdm_format("%.*s", (int)r->value_size, (const char *)r->value);
}

/* Opens a reader at the start of partition 0. The caller releases it and the log. */
static int open_reader(sdm_store *s, const sdm_topic_entry *e, int64_t now, sdm_log **log,
                       sdm_reader **reader) {
  int rc = sdm_store_log(s, e, 0, now, log);
  return rc < 0 ? rc : sdm_reader_open(*log, sdm_log_start(*log), SDM_TO_END, 0, reader);
}

/* ---- memos; each function that returns an int returns 1, 0 or a failure ---- */

static bool lists_output(const char *job_record, const char *topic) {
  const char *at = strstr(job_record, " outputs=");
  if (!at) return false;
  at = strchr(at, '=');
  do {
    at++;
    size_t length = strcspn(at, ", ");
    if (length == strlen(topic) && memcmp(at, topic, length) == 0) return true;
    at += length;
  } while (*at == ',');
  return false;
}

static int is_views_job_of(const sdm_record *r, const char *memo) {
  if (!r->value || !key_begins_with(r, JOB_KEY_PREFIX)) return 0;
  char *text = value_text(r);
  if (!text) return sdm_no_memory();
  bool is_its_job = strstr(text, " views=") && lists_output(text, memo);
  sdm_free(text);
  return is_its_job;
}

static int is_memo(sdm_store *s, const sdm_topic_entry *e, int64_t now) {
  sdm_topic_entry jobs;
  sdm_log *log = NULL;
  sdm_reader *reader = NULL;
  sdm_record r;
  if (!sdm_store_copy_topic(s, SDM_JOBS_TOPIC, &jobs)) return 0;
  int rc = open_reader(s, &jobs, now, &log, &reader);
  while (rc == 0 && (rc = sdm_reader_next(reader, &r)) == 1) rc = is_views_job_of(&r, e->name);
  sdm_reader_close(reader);
  sdm_log_unref(log);
  return rc;
}

/* ---- queue states ---- */

static int is_identity_of(const sdm_record *r, const char *state) {
  char topic[256], group[256], named[2 * 256 + sizeof ".state"];
  if (!r->value || r->key_size != 1 || !key_begins_with(r, QUEUE_IDENTITY_KEY)) return 0;
  char *text = value_text(r);
  if (!text) return sdm_no_memory();
  bool is_identity = sscanf(text, "queue 1 %255s %255s", topic, group) == 2;
  sdm_free(text);
  if (!is_identity) return 0;
  snprintf(named, sizeof named, "%s.%s.state", topic, group);
  return strcmp(named, state) == 0;
}

static int is_queue_state(sdm_store *s, const sdm_topic_entry *e, int64_t now) {
  sdm_log *log = NULL;
  sdm_reader *reader = NULL;
  sdm_record first;
  int rc = open_reader(s, e, now, &log, &reader);
  if (rc == 0 && (rc = sdm_reader_next(reader, &first)) == 1) rc = is_identity_of(&first, e->name);
  sdm_reader_close(reader);
  sdm_log_unref(log);
  return rc;
}

/* ---- both ---- */

/* A job or a queue also saves the kind when it starts. So a log that is corrupt, or that cannot be
** opened on a full disk, is skipped. Any other failure can pass, and fails the open. */
static bool is_lasting(int rc) {
  return rc == SDM_CORRUPT || rc == SDM_DISK_FULL || rc == SDM_NOT_FOUND || rc == SDM_UNKNOWN_TOPIC;
}

/* Memos and states are compacted, which rules out a tier. The open must not depend on one. */
static int is_owned(sdm_store *s, const sdm_topic_entry *e, int64_t now) {
  sdm_topic_kind named = sdm_kind_by_suffix(e->name);
  if (e->state != SDM_TOPIC_LIVE || sdm_config_is_tiered(&e->config)) return 0;
  if (named == SDM_KIND_NONE || named == sdm_config_kind(&e->config)) return 0;
  int rc = named == SDM_KIND_MEMO ? is_memo(s, e, now) : is_queue_state(s, e, now);
  return is_lasting(rc) ? 0 : rc;
}

int sdm_find_owned_topics(sdm_store *s, int64_t now) {
  sdm_topic_entry *topics = NULL;
  size_t count = 0;
  int rc = sdm_store_copy_topics(s, &topics, &count);
  for (size_t i = 0; rc == 0 && i < count; i++) {
    if ((rc = is_owned(s, &topics[i], now)) != 1) continue;
    sdm_mutex_lock(&s->lock);
    rc = sdm_buf_append(&s->owned_ids, &topics[i].id, sizeof topics[i].id);
    sdm_mutex_unlock(&s->lock);
  }
  sdm_free(topics);
  return rc;
}

bool sdm_is_owned_topic(const sdm_store *s, const sdm_topic_entry *e) {
  for (size_t at = 0; at < s->owned_ids.size; at += sizeof e->id) {
    if (memcmp(s->owned_ids.data + at, &e->id, sizeof e->id) == 0) return true;
  }
  return false;
}
