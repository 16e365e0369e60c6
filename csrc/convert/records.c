#include "convert/records.h"

#include <string.h>

#include "base/mem.h"
#include "log/read/reader.h"

int sdm_visit_records(sdm_store *s, const char *topic, int64_t now, sdm_record_visitor *visit,
                      void *context) {
  sdm_topic_entry e;
  sdm_log *log = NULL;
  sdm_reader *reader = NULL;
  sdm_record r;
  if (!sdm_store_copy_topic(s, topic, &e)) return 0;
  int rc = sdm_store_log(s, &e, 0, now, &log);
  if (rc == 0) rc = sdm_reader_open(log, sdm_log_start(log), SDM_TO_END, 0, &reader);
  while (rc == 0 && (rc = sdm_reader_next(reader, &r)) == 1) rc = visit(context, &r);
  sdm_reader_close(reader);
  sdm_log_unref(log);
  return rc;
}

bool sdm_is_lasting_failure(int rc) {
  return rc == SDM_CORRUPT || rc == SDM_DISK_FULL || rc == SDM_NOT_FOUND || rc == SDM_UNKNOWN_TOPIC;
}

bool sdm_key_begins_with(const sdm_record *r, const char *prefix) {
  return r->key_size >= (int32_t)strlen(prefix) && memcmp(r->key, prefix, strlen(prefix)) == 0;
}

bool sdm_key_is(const sdm_record *r, const char *key) {
  return r->key_size == (int32_t)strlen(key) && sdm_key_begins_with(r, key);
}

char *sdm_value_text(const sdm_record *r) {
  return sdm_format("%.*s", (int)r->value_size, (const char *)r->value);
}

static bool is_token(const char *at, size_t length, const char *token) {
  return length == strlen(token) && memcmp(at, token, length) == 0;
}

const char *sdm_job_word(const char *job_record, const char *name) {
  for (const char *space = strchr(job_record, ' '); space; space = strchr(space + 1, ' ')) {
    size_t length = strcspn(space + 1, " =");
    const char *end = space + 1 + length;
    if (is_token(space + 1, length, name)) return *end == '=' ? end + 1 : end;
  }
  return NULL;
}

bool sdm_job_lists(const char *job_record, const char *name, const char *item) {
  const char *at = sdm_job_word(job_record, name);
  while (at) {
    size_t length = strcspn(at, ", ");
    if (is_token(at, length, item)) return true;
    at = at[length] == ',' ? at + length + 1 : NULL;
  }
  return false;
}
