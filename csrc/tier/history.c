#include "tier/history.h"

#include <string.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/xxh.h"
#include "config/config.h"

static int fetch_description(const sdm_objects *o, const char *dir, const char *name,
                             sdm_topics_file *out, uint64_t *hash) {
  sdm_buf text = SDM_BUF_INIT;
  int rc = sdm_object_get(o, dir, name, 1 << 20, &text);
  if (rc == 0) *hash = sdm_hash64(text.data, text.size);
  if (rc == 0) rc = sdm_topics_decode(out, (char *)text.data, text.size);
  for (size_t i = 0; rc == 0 && i < out->count; i++) {
    const sdm_topic_entry *e = out->entries[i];
    bool tiered = e->state == SDM_TOPIC_LIVE && sdm_config_is_tiered(&e->config);
    if (!tiered || e->partitions > SDM_PARTITIONS_MAX) rc = sdm_fail(SDM_CORRUPT, "it is invalid");
  }
  sdm_buf_free(&text);
  if (rc != 0) sdm_topics_free(out);
  if (rc == SDM_NOT_FOUND) return 0; /* It was deleted after the listing. */
  return rc == SDM_CORRUPT ? sdm_fail_within(rc, "the remote object %s/%s: ", dir, name) : rc;
}

int sdm_tier_each_description(const sdm_objects *o, int64_t writer, bool skip_corrupt,
                              sdm_description_visitor visit, void *context) {
  char dir[SDM_KEY_MAX];
  sdm_names names = {0};
  sdm_writer_key(writer, SDM_TIER_TOPICS, dir);
  int rc = sdm_object_list(o, dir, &names);
  sdm_names_sort(&names);
  for (size_t i = 0; rc == 0 && i < names.count; i++) {
    sdm_topics_file one = {0};
    uint64_t hash = 0;
    if (strlen(names.items[i]) != SDM_UUID_TEXT) continue;
    rc = fetch_description(o, dir, names.items[i], &one, &hash);
    if (rc == SDM_CORRUPT && skip_corrupt) rc = 0;
    for (size_t k = 0; rc == 0 && k < one.count; k++) {
      rc = visit(context, &(sdm_description){one.entries[k], &one.defaults, hash});
    }
    sdm_topics_free(&one);
  }
  sdm_names_clear(&names);
  return rc;
}

int sdm_tier_fetch_manifest(const sdm_objects *o, int64_t writer, const sdm_topic_entry *e,
                            int32_t partition, sdm_manifest *out) {
  char dir[SDM_KEY_MAX];
  sdm_partition_key(writer, &e->id, e->name, partition, dir);
  return sdm_manifest_fetch(o, dir, out);
}

typedef struct fingerprint {
  const sdm_objects *objects;
  int64_t writer;
  uint64_t hash;
} fingerprint;

static void mix(fingerprint *f, uint64_t number) {
  uint8_t bytes[8];
  sdm_put64(bytes, number);
  f->hash = sdm_hash64_on(f->hash, bytes, sizeof bytes);
}

/* A manifest's version is left out, since it also changes when a store is merely reopened. */
static int add_topic(void *context, const sdm_description *d) {
  fingerprint *f = context;
  int rc = 0;
  mix(f, d->hash);
  for (int32_t p = 0; rc >= 0 && p < d->topic->partitions; p++) {
    sdm_manifest m;
    rc = sdm_tier_fetch_manifest(f->objects, f->writer, d->topic, p, &m);
    mix(f, (uint64_t)m.log_start);
    mix(f, (uint64_t)sdm_manifest_end(&m));
    sdm_manifest_free(&m);
  }
  return rc < 0 ? rc : 0;
}

int sdm_tier_fingerprint(const sdm_objects *o, int64_t writer, int64_t *out) {
  fingerprint f = {o, writer, 0};
  int rc = sdm_tier_each_description(o, writer, false, add_topic, &f);
  *out = (int64_t)f.hash;
  return rc;
}

static int follow(const sdm_objects *o, const sdm_writer *w, sdm_tier_history *h) {
  sdm_fork fork = {0};
  int64_t present = 0;
  int rc = sdm_writer_fetch_fork(o, w, &fork);
  if (rc == 0 && fork.writer == h->head) rc = sdm_tier_fingerprint(o, h->head, &present);
  if (rc != 0) return rc;
  if (fork.writer != h->head || fork.fingerprint != present) {
    h->has_diverged = true;
    return 0;
  }
  h->head = w->id;
  return sdm_tier_ids_add(&h->followed, w->id);
}

int sdm_tier_history_fetch(const sdm_objects *o, sdm_tier_history *out) {
  sdm_tier_history_free(out);
  int rc = sdm_writers_fetch(o, &out->writers);
  out->owner = sdm_writers_owner(&out->writers, 0);
  out->head = out->owner.id;
  for (size_t i = 0; rc == 0 && i < out->writers.count; i++) {
    const sdm_writer *w = &out->writers.items[i];
    if (!w->claims && w->ready && w->epoch > out->owner.epoch) rc = follow(o, w, out);
  }
  return rc;
}

void sdm_tier_history_free(sdm_tier_history *h) {
  sdm_writers_free(&h->writers);
  sdm_free(h->followed.items);
  *h = (sdm_tier_history){0};
}
