#include "tier/record.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "config/config.h"
#include "remote/lines.h"
#include "tier/home.h"

enum { SIZE_MAX_BYTES = 64 << 20 };

int sdm_tier_random_id(int64_t *out) {
  uint64_t bits = 0;
  int rc = sdm_random(&bits, sizeof bits);
  *out = (int64_t)(bits >> 1 | 1);
  return rc;
}

int sdm_tier_ids_add(sdm_tier_ids *ids, int64_t id) {
  for (size_t i = 0; i < ids->count; i++) {
    if (ids->items[i] == id) return 0;
  }
  int64_t *grown = sdm_grown(ids->items, ids->count, &ids->capacity, sizeof id);
  if (!grown) return sdm_no_memory();
  ids->items = grown;
  ids->items[ids->count++] = id;
  return 0;
}

void sdm_tier_record_free(sdm_tier_record *r) {
  sdm_free(r->replaced.items);
  sdm_free(r->topics);
  *r = (sdm_tier_record){0};
}

sdm_tier_topic *sdm_tier_record_find(const sdm_tier_record *r, const sdm_uuid *id) {
  for (size_t i = 0; i < r->count; i++) {
    if (memcmp(&r->topics[i].id, id, sizeof *id) == 0) return &r->topics[i];
  }
  return NULL;
}

sdm_tier_topic *sdm_tier_record_topic(sdm_tier_record *r, const sdm_uuid *id, const char *name) {
  sdm_tier_topic *known = sdm_tier_record_find(r, id);
  if (known) return known;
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
  if (l.version > 1) {
    sdm_lines_expect(&l, "epoch");
    out->epoch = sdm_lines_number(&l, 1, SDM_TIER_EPOCH_MAX);
    out->taking_over = sdm_lines_number(&l, 0, 1);
    while (rc == 0 && sdm_lines_next(&l, "replaced")) {
      rc = sdm_tier_ids_add(&out->replaced, sdm_lines_number(&l, 0, INT64_MAX));
    }
  }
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
  sdm_tier_role role = r->role != SDM_ROLE_COPY ? r->role : r->home_role;
  int rc = sdm_buf_printf(out, "sediment-tier %d\ntier %" PRId64 " %" PRId64 "\n", r->epoch ? 2 : 1,
                          r->tier, r->owner);
  if (rc == 0 && r->epoch) {
    rc = sdm_buf_printf(out, "epoch %" PRId64 " %d\n", r->epoch, r->taking_over);
  }
  for (size_t i = 0; rc == 0 && r->epoch && i < r->replaced.count; i++) {
    rc = sdm_buf_printf(out, "replaced %" PRId64 "\n", r->replaced.items[i]);
  }
  if (rc == 0 && role != SDM_ROLE_COPY) {
    rc = sdm_buf_printf(out, "role %d %" PRId64 "\n", role, r->directory);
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

/* A store that cannot prove its role is a copy. */
int sdm_tier_record_read(sdm_fs *fs, const char *root, bool is_locked, sdm_tier_record *out) {
  char *path = sdm_format("%s/" SDM_TIER_MARKER, root), *text = NULL;
  size_t size = 0;
  *out = (sdm_tier_record){0};
  int rc = path ? sdm_fs_read_all(fs, path, SIZE_MAX_BYTES, &text, &size) : sdm_no_memory();
  if (rc == 0) rc = sdm_tier_record_decode(text, size, out);
  sdm_free(text);
  sdm_free(path);
  if (rc != 0 || out->role == SDM_ROLE_COPY)
    return rc == SDM_NOT_FOUND || rc == SDM_CORRUPT ? 0 : rc;
  if ((rc = sdm_tier_home_check(fs, root, out, is_locked)) == 1) return 0;
  out->home_role = out->role;
  out->role = SDM_ROLE_COPY;
  return rc;
}

int sdm_tier_record_write(sdm_fs *fs, const char *root, sdm_tier_record *r) {
  sdm_buf text = SDM_BUF_INIT;
  int rc = 0;
  if (r->role != SDM_ROLE_COPY && (r->directory == 0 || r->home_role != SDM_ROLE_COPY)) {
    int64_t directory = 0;
    if ((rc = sdm_tier_home_save(fs, root, &directory)) != 0) return rc;
    r->directory = directory;
    r->home_role = SDM_ROLE_COPY;
  }
  rc = sdm_tier_record_encode(r, &text);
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
  sdm_tier_record marker = {.tier = r->tier, .owner = r->owner, .epoch = r->epoch};
  int rc = sdm_tier_record_encode(&marker, &text);
  if (rc == 0) rc = sdm_object_put(o, NULL, SDM_TIER_MARKER, &text);
  sdm_buf_free(&text);
  return rc;
}
