#include "lua_kafka/partition_count.h"

#include "lua_common/one_partition.h"

int sdkl_try_count(sdkl_store *s, void *of, int timeout_ms) {
  sdkl_counting *c = of;
  if (!*c->topic) return sdm_fail(SDM_CLOSED, "the topic is closed");
  int rc = sdk_partitions(s->client, *c->topic, c->fresh, timeout_ms, &c->count);
  c->missing = rc == SDM_UNKNOWN_TOPIC;
  return c->missing && c->fresh ? SDM_TIMEOUT : c->missing && c->quick ? 0 : rc;
}

int sdkl_count_partitions(lua_State *L, sdkl_topic *t, int64_t until) {
  sdkl_counting c = {.topic = &t->name};
  int rc = sdkl_usable(t->store);
  if (rc == 0) rc = sdkl_try_until(L, t->store, until, sdkl_try_count, &c);
  if (rc < 0) return rc;
  sdkl_note_count(t, c.count, c.count != t->partitions);
  return c.count;
}

int sdkl_partition_at(lua_State *L, int index, int64_t until, int32_t *partition) {
  int rc = sdml_number_of_partition(L, index, index, partition);
  if (rc < 0 || !lua_isnoneornil(L, index)) return rc;
  sdkl_topic *t = sdkl_topic_self(L);
  int count = sdkl_count_partitions(L, t, until);
  return sdml_require_one_partition(L, index, t->name, count);
}
