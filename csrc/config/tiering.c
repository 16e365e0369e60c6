/* The rules between the configs of tiered storage. They are those of Kafka's LogConfig. */
#include "config/config.h"

static int check_local_limit(const sdm_log_config *c, const char *unit, int64_t local,
                             int64_t total) {
  if (local == SDM_LOCAL_AS_TOTAL) return 0;
  if (total >= 0 && (local == -1 || local > total)) {
    return sdm_fail(SDM_MISUSE,
                    "config 'local.retention.%s': it must not exceed retention.%s (%lld), "
                    "which covers both tiers",
                    unit, unit, (long long)total);
  }
  if (!c->remote_copy_disable || local == total) return 0;
  return sdm_fail(SDM_MISUSE,
                  "config 'local.retention.%s': with remote.log.copy.disable it must be "
                  "-2 or equal to retention.%s, because new segments stay local",
                  unit, unit);
}

int sdm_config_check_tiering(const sdm_log_config *c, bool was_enabled, bool has_url) {
  if (!c->remote_enable) {
    if (!was_enabled || c->remote_delete_on_disable) return 0;
    return sdm_fail(SDM_MISUSE,
                    "config 'remote.storage.enable': turning it off deletes the remote "
                    "records; confirm with remote.log.delete.on.disable=true, or keep them and set "
                    "remote.log.copy.disable=true");
  }
  if (c->cleanup_policy & SDM_POLICY_COMPACT) {
    return sdm_fail(SDM_MISUSE,
                    "config 'remote.storage.enable': a compacted topic cannot use tiered "
                    "storage; cleanup.policy must be delete");
  }
  if (!has_url) {
    return sdm_fail(SDM_MISUSE,
                    "config 'remote.storage.enable': it needs the store option " SDM_REMOTE_URL);
  }
  int rc = check_local_limit(c, "ms", c->local_retention_ms, c->retention_ms);
  return rc == 0 ? check_local_limit(c, "bytes", c->local_retention_bytes, c->retention_bytes) : rc;
}
