#include "convert/kinds.h"

#include <string.h>

#include "convert/markers.h"
#include "convert/owners.h"

enum { HOUR_MS = 3600000 };

/* Returns whether the topic sets the config itself, and if so, its value. */
static bool sets(const sdm_topic_entry *e, const char *name, sdm_described *out) {
  for (size_t i = 0; i < SDM_CONFIGS; i++) {
    if (!e->config.has[i]) continue;
    sdm_config_describe(&e->config, NULL, i, out);
    if (strcmp(out->name, name) == 0) return out->source == SDM_SOURCE_TOPIC;
  }
  return false;
}

/* Formats 4 and 5 held the unread tombstones of any topic that set these five configs. */
static bool has_kv_configs(const sdm_topic_entry *e) {
  sdm_described d;
  if (!sets(e, "cleanup.policy", &d) || !(d.value.integer & SDM_POLICY_COMPACT)) return false;
  if (!sets(e, "delete.retention.ms", &d) || d.value.integer < HOUR_MS) return false;
  if (!sets(e, "flush.ms", &d)) return false;
  return sets(e, "max.message.bytes", &d) && sets(e, "segment.bytes", &d);
}

/* A dict's marker remained when its topic's compaction was turned off. */
static int is_dict(const sdm_store *s, const sdm_topic_entry *e) {
  sdm_described policy;
  bool is_log = sets(e, "cleanup.policy", &policy) && !(policy.value.integer & SDM_POLICY_COMPACT);
  return is_log ? 0 : sdm_has_dict_marker(&s->env, e);
}

/* Returns the kind, or a failure. */
static int former_kind(const sdm_store *s, const sdm_topic_entry *e) {
  sdm_topic_kind named = sdm_kind_by_suffix(e->name);
  if (named != SDM_KIND_NONE) {
    int rc = sdm_is_owned_topic(s, e) ? 1 : sdm_has_bookkeeping_marker(&s->env, e);
    if (rc != 0) return rc < 0 ? rc : (int)named;
  }
  int rc = is_dict(s, e);
  if (rc != 0) return rc < 0 ? rc : SDM_KIND_DICT;
  rc = has_kv_configs(e) ? 1 : sdm_has_kv_marker(&s->env, e);
  if (rc != 0) return rc < 0 ? rc : SDM_KIND_TABLE;
  return SDM_KIND_NONE;
}

static int drop_empty_script(sdm_topic_entry *e) {
  sdm_described script;
  bool is_empty = sets(e, "policy.script", &script) && !*script.value.string;
  return is_empty ? sdm_config_reset(&e->config, "policy.script") : 0;
}

int sdm_convert_kind(const sdm_store *s, sdm_topic_entry *e) {
  int kind = former_kind(s, e);
  if (kind < 0) return kind;
  sdm_config_claim_kind(&e->config, (sdm_topic_kind)kind);
  return sdm_config_holds_own_data(&e->config) ? drop_empty_script(e) : 0;
}
