#include "config/config_names.h"

#include <stdio.h>

/* Names and precedence follow Kafka's ServerTopicConfigSynonyms, except that
** log.flush.scheduler.interval.ms is a store option and no fallback for flush.ms. */
static const sdm_synonym SYNONYMS[] = {
    {"log.cleaner.delete.retention.ms", "delete.retention.ms", 1},
    {"log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms", 1},
    {"log.cleaner.min.cleanable.ratio", "min.cleanable.dirty.ratio", 1},
    {"log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms", 1},
    {"log.cleanup.policy", "cleanup.policy", 1},
    {"log.flush.interval.messages", "flush.messages", 1},
    {"log.flush.interval.ms", "flush.ms", 1},
    {"log.index.interval.bytes", "index.interval.bytes", 1},
    {"log.index.size.max.bytes", "segment.index.bytes", 1},
    {"log.local.retention.bytes", "local.retention.bytes", 1},
    {"log.local.retention.ms", "local.retention.ms", 1},
    {"log.message.timestamp.after.max.ms", "message.timestamp.after.max.ms", 1},
    {"log.message.timestamp.before.max.ms", "message.timestamp.before.max.ms", 1},
    {"log.message.timestamp.type", "message.timestamp.type", 1},
    {"log.preallocate", "preallocate", 1},
    {"log.retention.bytes", "retention.bytes", 1},
    {"log.retention.ms", "retention.ms", 1},
    {"log.retention.minutes", "retention.ms", 2},
    {"log.retention.hours", "retention.ms", 3},
    {"log.roll.ms", "segment.ms", 1},
    {"log.roll.hours", "segment.ms", 2},
    {"log.roll.jitter.ms", "segment.jitter.ms", 1},
    {"log.roll.jitter.hours", "segment.jitter.ms", 2},
    {"log.segment.bytes", "segment.bytes", 1},
    {"log.segment.delete.delay.ms", "file.delete.delay.ms", 1},
    {"message.max.bytes", "max.message.bytes", 1},
    {NULL, NULL, 0},
};

/* lua/sediment/topic/cluster_configs.lua has the types of the topic configs among these. */
static const char *const CLUSTER_ONLY[] = {
    "default.replication.factor",
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.replicas",
    "log.message.downconversion.enable",
    "log.message.format.version",
    "message.downconversion.enable",
    "message.format.version",
    "min.insync.replicas",
    "replicas",
    "replication",
    "replication.factor",
    "unclean.leader.election.enable",
    NULL,
};

const sdm_synonym *sdm_synonym_find(const char *name) {
  for (const sdm_synonym *s = SYNONYMS; s->name; s++) {
    if (sdm_rule_named(name, s->name)) return s;
  }
  return NULL;
}

const char *sdm_synonym_nearest(const char *name) {
  size_t count = sizeof SYNONYMS / sizeof *SYNONYMS - 1;
  return sdm_rule_nearest(SYNONYMS, sizeof *SYNONYMS, count, name);
}

static bool is_removed_in_kafka_4(const char *name) {
  return sdm_rule_named(name, "message.timestamp.difference.max.ms") ||
         sdm_rule_named(name, "log.message.timestamp.difference.max.ms");
}

bool sdm_config_is_cluster_only(const char *name) {
  for (const char *const *known = CLUSTER_ONLY; *known; known++) {
    if (sdm_rule_named(name, *known)) return true;
  }
  return is_removed_in_kafka_4(name);
}

const char *sdm_config_advice(const char *name, char buffer[SDM_CONFIG_ADVICE_MAX]) {
  if (is_removed_in_kafka_4(name)) {
    return "it applies only to a Kafka cluster before 4.0; set both "
           "message.timestamp.before.max.ms and message.timestamp.after.max.ms";
  }
  if (sdm_config_is_cluster_only(name)) return "it applies only to a Kafka cluster";
  if (sdm_rule_named(name, "num.partitions")) return "set 'partitions' for each topic";
  const sdm_synonym *s = sdm_synonym_find(name);
  if (!s) return NULL;
  snprintf(buffer, SDM_CONFIG_ADVICE_MAX,
           "it is a broker config: put it in defaults= of a local store, or set "
           "the topic config '%s'%s",
           s->config, s->rank > 1 ? " in milliseconds or with a unit, such as \"12 hours\"" : "");
  return buffer;
}

int sdm_config_explain_name(const char *what, const char *name) {
  char buffer[SDM_CONFIG_ADVICE_MAX];
  const char *advice = sdm_config_advice(name, buffer);
  return advice ? sdm_fail(SDM_MISUSE, "%s '%s': %s", what, name, advice) : 0;
}
