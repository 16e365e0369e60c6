#include "convert/convert.h"

#include <string.h>

#include "base/xxh.h"
#include "convert/kinds.h"
#include "convert/markers.h"
#include "convert/owners.h"
#include "convert/views.h"

/* The id follows from the oldest topic's. So all processes agree on it before it is saved, and a
** backup from before the conversion gets the same one unless that topic was deleted in between. */
static int give_id(sdm_topics_file *topics) {
  for (size_t i = 0; i < topics->count; i++) {
    const sdm_topic_entry *e = topics->entries[i];
    if (e->state != SDM_TOPIC_LIVE) continue;
    XXH128_canonical_t hash;
    XXH128_canonicalFromHash(&hash, XXH3_128bits(e->id.bytes, sizeof e->id.bytes));
    memcpy(topics->store_id.bytes, hash.digest, sizeof topics->store_id.bytes);
    return 0;
  }
  return sdm_draw_id(&topics->store_id);
}

void sdm_convert_retention(sdm_topic_entry *e, const sdm_saved_defaults *defaults) {
  sdm_config_keep_former_retention(&e->config, &defaults->configs);
}

/* Saved as a topic's own, the former built-in values would override the store's later defaults. */
static void keep_built_ins(sdm_topic_entry *e, const sdm_saved_defaults *defaults) {
  sdm_convert_retention(e, defaults);
  sdm_config_inherit_if_unset(&e->config, &defaults->configs, "max.compaction.lag.ms", INT64_MAX);
}

int sdm_convert_topics(const sdm_store *s, sdm_topics_file *topics) {
  int rc = give_id(topics);
  for (size_t i = 0; rc == 0 && i < topics->count; i++) {
    sdm_topic_entry *e = topics->entries[i];
    if (e->state != SDM_TOPIC_LIVE) continue;
    keep_built_ins(e, &topics->defaults);
    e->view_status = sdm_found_view_status(s, e);
    rc = sdm_convert_kind(s, e);
  }
  return rc;
}

static bool is_outdated(sdm_store *s) {
  sdm_mutex_lock(&s->lock);
  bool result = sdm_topics_is_outdated(&s->topics);
  sdm_mutex_unlock(&s->lock);
  return result;
}

/* The topics file was read before the logs could be, so it is converted once more. */
static int apply_logs(sdm_store *s, int64_t now) {
  int rc = sdm_find_owned_topics(s, now);
  if (rc == 0) rc = sdm_find_views(s, now);
  if (rc < 0 || s->owned_ids.size + s->found_views.size == 0) return rc;
  sdm_mutex_lock(&s->lock);
  if (sdm_topics_is_outdated(&s->topics)) rc = sdm_convert_topics(s, &s->topics);
  sdm_mutex_unlock(&s->lock);
  return rc;
}

/* The markers are the only record of the kinds until the new file is durable. */
static int save(sdm_store *s) {
  int rc = sdm_store_topics_lock(s);
  if (rc < 0) return rc;
  if (sdm_topics_is_outdated(&s->topics)) {
    rc = sdm_store_topics_save(s);
    if (rc == 0 && s->topics.count > 0) sdm_markers_remove(&s->env, &s->topics);
  }
  sdm_store_topics_unlock(s);
  return rc;
}

int sdm_convert_store(sdm_store *s, int64_t now) {
  if (!is_outdated(s)) return 0;
  int rc = apply_logs(s, now);
  if (rc < 0 || !s->env.writable) return rc;
  rc = save(s);
  return rc == SDM_DISK_FULL ? 0 : rc;
}
