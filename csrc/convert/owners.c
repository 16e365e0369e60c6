#include "convert/owners.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "convert/records.h"

#define QUEUE_IDENTITY_KEY "q"

sdm_topic_kind sdm_kind_by_suffix(const char *topic) {
  const char *suffix = strrchr(topic, '.');
  if (!suffix) return SDM_KIND_NONE;
  if (strcmp(suffix, ".memo") == 0) return SDM_KIND_MEMO;
  return strcmp(suffix, ".state") == 0 ? SDM_KIND_QUEUE : SDM_KIND_NONE;
}

/* ---- memos; each function that returns an int returns 1, 0 or a failure ---- */

static int is_views_job_of(void *memo, const sdm_record *r) {
  if (!r->value || !sdm_key_begins_with(r, SDM_JOB_KEY_PREFIX)) return 0;
  char *text = sdm_value_text(r);
  if (!text) return sdm_no_memory();
  bool is_its_job = sdm_job_word(text, "views") && sdm_job_lists(text, "outputs", memo);
  sdm_free(text);
  return is_its_job;
}

static int is_memo(sdm_store *s, sdm_topic_entry *e, int64_t now) {
  return sdm_visit_records(s, SDM_JOBS_TOPIC, now, is_views_job_of, e->name);
}

/* ---- queue states ---- */

static int is_identity_of(const sdm_record *r, const char *state) {
  char topic[256], group[256], named[2 * 256 + sizeof ".state"];
  if (!r->value || !sdm_key_is(r, QUEUE_IDENTITY_KEY)) return 0;
  char *text = sdm_value_text(r);
  if (!text) return sdm_no_memory();
  bool is_identity = sscanf(text, "queue 1 %255s %255s", topic, group) == 2;
  sdm_free(text);
  if (!is_identity) return 0;
  snprintf(named, sizeof named, "%s.%s.state", topic, group);
  return strcmp(named, state) == 0;
}

enum { IS_NO_IDENTITY = 2 }; /* ends the visit, as 0 would not */

static int check_first_record(void *state, const sdm_record *r) {
  int rc = is_identity_of(r, state);
  return rc == 0 ? IS_NO_IDENTITY : rc;
}

static int is_queue_state(sdm_store *s, sdm_topic_entry *e, int64_t now) {
  int rc = sdm_visit_records(s, e->name, now, check_first_record, e->name);
  return rc == IS_NO_IDENTITY ? 0 : rc;
}

/* ---- both ---- */

/* Memos and states are compacted, which rules out a tier. The open must not depend on one.
** A job or a queue also saves the kind when it starts, so an unreadable log is skipped. */
static int is_owned(sdm_store *s, sdm_topic_entry *e, int64_t now) {
  sdm_topic_kind named = sdm_kind_by_suffix(e->name);
  if (e->state != SDM_TOPIC_LIVE || sdm_config_is_tiered(&e->config)) return 0;
  if (named == SDM_KIND_NONE || named == sdm_config_kind(&e->config)) return 0;
  int rc = named == SDM_KIND_MEMO ? is_memo(s, e, now) : is_queue_state(s, e, now);
  return sdm_is_lasting_failure(rc) ? 0 : rc;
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
