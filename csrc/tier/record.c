#include "tier/record.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "config/config.h"
#include "base/xxh.h"
#include "os/identity.h"
#include "remote/lines.h"

enum { SIZE_MAX_BYTES = 64 << 20 };

int sdm_tier_random_id(int64_t *out) {
  uint64_t bits = 0;
  int rc = sdm_random(&bits, sizeof bits);
  *out = (int64_t)(bits >> 1 | 1);
  return rc;
}

void sdm_tier_record_free(sdm_tier_record *r) {
  sdm_free(r->topics);
  *r = (sdm_tier_record){0};
}

sdm_tier_topic *sdm_tier_record_topic(sdm_tier_record *r, const sdm_uuid *id, const char *name) {
  for (size_t i = 0; i < r->count; i++) {
    if (memcmp(&r->topics[i].id, id, sizeof *id) == 0) return &r->topics[i];
  }
  sdm_tier_topic *topics = sdm_grown(r->topics, r->count, &r->capacity, sizeof *topics);
  if (!topics) return NULL;
  r->topics = topics;
  topics[r->count] = (sdm_tier_topic){.id = *id};
  snprintf(topics[r->count].name, sizeof topics->name, "%s", name);
  return &topics[r->count++];
}

static int decode_topic(sdm_lines *l, sdm_tier_record *r) {
  char text[SDM_UUID_TEXT + 1], name[SDM_TOPIC_NAME_MAX + 1];
  sdm_uuid id = {0};
  sdm_lines_text(l, " \n", text, sizeof text);
  sdm_lines_text(l, " /\n", name, sizeof name);
  l->invalid |= sdm_uuid_decode(&id, text, strlen(text)) < 0;
  sdm_tier_topic *t = sdm_tier_record_topic(r, &id, name);
  if (!t) return sdm_no_memory();
  t->partitions = (int32_t)sdm_lines_number(l, 0, SDM_PARTITIONS_MAX);
  t->published = sdm_lines_number(l, INT64_MIN, INT64_MAX);
  t->deleting = sdm_lines_number(l, 0, 1);
  return 0;
}

int sdm_tier_record_decode(const char *text, size_t size, sdm_tier_record *out) {
  sdm_lines l;
  *out = (sdm_tier_record){0};
  int rc = sdm_lines_open(&l, text, size, "sediment-tier");
  if (rc != 0) return sdm_fail_within(rc, SDM_TIER_MARKER ": ");
  sdm_lines_expect(&l, "tier");
  out->tier = sdm_lines_number(&l, 1, INT64_MAX);
  out->owner = sdm_lines_number(&l, 1, INT64_MAX);
  if (sdm_lines_next(&l, "role")) {
    out->role = (sdm_tier_role)sdm_lines_number(&l, SDM_ROLE_NEW, SDM_ROLE_SUCCESSOR);
    out->directory = sdm_lines_number(&l, INT64_MIN, INT64_MAX);
  }
  while (rc == 0 && sdm_lines_next(&l, "topic")) rc = decode_topic(&l, out);
  if (rc == 0 && (rc = sdm_lines_close(&l)) == 0) return 0;
  sdm_tier_record_free(out);
  return sdm_fail_within(rc, SDM_TIER_MARKER ": ");
}

int sdm_tier_record_encode(const sdm_tier_record *r, sdm_buf *out) {
  int rc =
      sdm_buf_printf(out, "sediment-tier 1\ntier %" PRId64 " %" PRId64 "\n", r->tier, r->owner);
  if (rc == 0 && r->role != SDM_ROLE_COPY) {
    rc = sdm_buf_printf(out, "role %d %" PRId64 "\n", r->role, r->directory);
  }
  for (size_t i = 0; rc == 0 && i < r->count; i++) {
    const sdm_tier_topic *t = &r->topics[i];
    char id[SDM_UUID_TEXT + 1];
    sdm_uuid_encode(&t->id, id);
    rc = sdm_buf_printf(out, "topic %s %s %d %" PRId64 " %d\n", id, t->name, t->partitions,
                        t->published, t->deleting);
  }
  return rc == 0 ? sdm_lines_add_checksum(out) : rc;
}

static int hash_identity(sdm_fs *fs, const char *path, int64_t *out) {
  sdm_identity identity;
  int rc = sdm_directory_identity(fs, path, &identity);
  *out = (int64_t)sdm_hash64(&identity, sizeof identity);
  return rc;
}

/* A store that cannot prove its role is a copy. */
int sdm_tier_record_read(sdm_fs *fs, const char *root, sdm_tier_record *out) {
  char *path = sdm_format("%s/" SDM_TIER_MARKER, root), *text = NULL;
  size_t size = 0;
  int64_t directory = 0;
  *out = (sdm_tier_record){0};
  int rc = path ? sdm_fs_read_all(fs, path, SIZE_MAX_BYTES, &text, &size) : sdm_no_memory();
  if (rc == 0) rc = hash_identity(fs, root, &directory);
  if (rc == 0) rc = sdm_tier_record_decode(text, size, out);
  if (out->directory != directory) out->role = SDM_ROLE_COPY;
  sdm_free(text);
  sdm_free(path);
  return rc == SDM_NOT_FOUND || rc == SDM_CORRUPT ? 0 : rc;
}

int sdm_tier_record_write(sdm_fs *fs, const char *root, sdm_tier_record *r) {
  sdm_buf text = SDM_BUF_INIT;
  int rc = hash_identity(fs, root, &r->directory);
  if (rc == 0) rc = sdm_tier_record_encode(r, &text);
  if (rc == 0) rc = sdm_fs_replace(fs, root, SDM_TIER_MARKER, text.data, text.size);
  sdm_buf_free(&text);
  return rc;
}

int sdm_tier_marker_fetch(const sdm_objects *o, sdm_tier_record *out) {
  sdm_buf text = SDM_BUF_INIT;
  sdm_tier_record found = {0};
  int rc = sdm_object_get(o, NULL, SDM_TIER_MARKER, 4096, &text);
  if (rc == 0) rc = sdm_tier_record_decode((char *)text.data, text.size, &found);
  if (rc == 0 && found.role != SDM_ROLE_COPY)
    rc = sdm_fail(SDM_EXISTS, "the URL names a store, not a remote tier");
  *out = (sdm_tier_record){.tier = found.tier, .owner = found.owner};
  sdm_tier_record_free(&found);
  sdm_buf_free(&text);
  return rc;
}

int sdm_tier_marker_put(const sdm_objects *o, const sdm_tier_record *r) {
  sdm_buf text = SDM_BUF_INIT;
  int rc = sdm_tier_record_encode(&(sdm_tier_record){.tier = r->tier, .owner = r->owner}, &text);
  if (rc == 0) rc = sdm_object_put(o, NULL, SDM_TIER_MARKER, &text);
  sdm_buf_free(&text);
  return rc;
}

int sdm_tier_description_fetch(const sdm_objects *o, const char *name, sdm_topics_file *out) {
  sdm_buf text = SDM_BUF_INIT;
  if (strlen(name) != SDM_UUID_TEXT) return 0;
  int rc = sdm_object_get(o, SDM_TIER_TOPICS, name, 1 << 20, &text);
  if (rc == 0) rc = sdm_topics_decode(out, (char *)text.data, text.size);
  for (size_t i = 0; rc == 0 && i < out->count; i++) {
    const sdm_topic_entry *e = out->entries[i];
    bool tiered = e->state == SDM_TOPIC_LIVE && sdm_config_is_tiered(&e->config);
    if (!tiered || e->partitions > SDM_PARTITIONS_MAX) rc = sdm_fail(SDM_CORRUPT, "it is invalid");
  }
  sdm_buf_free(&text);
  if (rc != 0) sdm_topics_free(out);
  if (rc != SDM_CORRUPT) return rc;
  return sdm_fail_within(rc, "the remote object " SDM_TIER_TOPICS "/%s: ", name);
}
