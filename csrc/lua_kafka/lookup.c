/* Asks a cluster for a topic's partition count and offsets. */
#include "base/clock.h"
#include "lua_kafka/sdkl.h"

/* A key's partition goes by the count: so producers, and the store's other handles, are to hear
** of another one. */
void sdkl_note_count(sdkl_topic *t, int32_t count, bool other) {
  if (other) {
    sdk_refresh_topic(t->store->client, t->name);
    t->store->reshaped_ms = sdm_monotonic_ms();
  }
  t->partitions = count;
  t->counted_ms = sdm_monotonic_ms();
}

void sdkl_recount(sdkl_topic *t) {
  enum { LOOK_MS = 1000 };
  int32_t count;
  if (t->counted_ms > t->store->reshaped_ms && sdm_monotonic_ms() - t->counted_ms < SDK_REFRESH_MS)
    return;
  int64_t ms = sdkl_timeout_ms(t->store) / 4;
  if (sdk_partitions(t->store->client, t->name, false, ms < LOOK_MS ? (int)ms : LOOK_MS, &count) ==
      0)
    sdkl_note_count(t, count, count != t->partitions);
}

typedef struct looking {
  sdkl_topic *topic;
  int32_t partition;
  int64_t *start, *end;
} looking;

static int try_bounds(sdkl_store *s, void *of, int timeout_ms) {
  looking *l = of;
  if (!l->topic->name) return sdm_fail(SDM_CLOSED, "the topic is closed");
  return sdk_bounds(s->client, l->topic->name, l->partition, timeout_ms, l->start, l->end);
}

int sdkl_try_bounds(lua_State *L, sdkl_topic *t, int32_t partition, int64_t until, int64_t *start,
                    int64_t *end) {
  looking l = {.topic = t, .partition = partition};
  l.start = start;
  l.end = end;
  int rc = sdkl_usable(t->store);
  return rc < 0 ? rc : sdkl_try_until(L, t->store, until, try_bounds, &l);
}

int sdkl_out_of_range(const sdkl_topic *t, int32_t partition, int64_t offset, int64_t start,
                      int64_t end) {
  return sdm_fail(SDM_OFFSET_OUT_OF_RANGE,
                  "%s-%d: offset %lld is outside the log, which begins at %lld (log start offset) "
                  "and ends at %lld (log end offset)",
                  t->name, (int)partition, (long long)offset, (long long)start, (long long)end);
}
