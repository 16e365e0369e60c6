/* Opens a reader for a range of offsets or times. */
#include "lua_kafka/records.h"

enum { SAMPLE_RECORDS = 32, FAR_RECORDS = 1024 };

static int locate(lua_State *L, sdkl_topic *t, const sdml_range *range, sdkl_reader *r) {
  int64_t start = 0, end = 0, until = sdkl_patience(t->store);
  int rc = sdkl_try_bounds(L, t, range->partition, until, &start, &end);
  if (rc < 0) return rc;
  r->position = range->kind == SDML_FROM_EARLIEST ? start
                : range->kind == SDML_FROM_OFFSET ? range->from
                                                  : end;
  if (range->kind == SDML_FROM_TIME &&
      (rc = sdkl_try_time(L, t, range->partition, range->from, until, &r->position)) < 0)
    return rc;
  if (range->kind == SDML_FROM_TIME && rc == 0) r->position = end;
  if (r->position < start || (range->kind == SDML_FROM_OFFSET && r->position > end))
    return sdkl_out_of_range(t, range->partition, r->position, start, end);
  int64_t to = range->to;
  if (range->to_is_time) {
    if ((rc = sdkl_try_time(L, t, range->partition, range->to, until, &to)) < 0) return rc;
    if (rc == 0) to = end;
  }
  r->to = range->follows || to < end ? to : end;
  r->is_lookup = r->to < end && r->to == r->position + 1;
  r->is_sample = r->to - r->position <= SAMPLE_RECORDS && end - r->to > FAR_RECORDS;
  return 0;
}

/* core.reader(topic, partition, from [, to]) -> reader | nil, message, code */
int sdkl_reader_open(lua_State *L) {
  sdml_range range = {.kind = SDML_FROM_OFFSET, .to = SDM_TO_END, .timeout_ms = SDML_NO_TIMEOUT};
  sdkl_topic_check(L, 1);
  range.partition = (int32_t)sdml_int(L, 2, 2, "partition");
  range.from = sdml_int(L, 3, 3, "from");
  if (lua_toboolean(L, 4)) range.to = sdml_int(L, 4, 4, "to");
  lua_settop(L, 1);
  sdkl_reader *r = sdkl_new_reader(L, sdkl_topic_check(L, 1), &range);
  int rc = locate(L, sdkl_topic_check(L, 1), &range, r);
  if (rc < 0) return sdml_fail(L, rc);
  sdkl_topic_check(L, 1); /* It may have been closed during the wait. */
  /* A sample must not fetch ahead. A table that reads a few new records needs no second handle. */
  r->is_lookup = r->is_sample;
  rc = sdkl_read_on(r);
  return rc < 0 ? sdml_fail(L, rc) : 1;
}

static int check_range(const sdml_range *range) {
  return range->skips ? sdm_fail(SDM_UNSUPPORTED,
                                 "on_corrupt: only \"fail\" is supported on a Kafka cluster")
                      : 0;
}

int sdkl_topic_records(lua_State *L) {
  sdml_range range;
  lua_settop(L, 2);
  sdkl_topic_self(L);
  int rc = sdml_range_take(L, 2, &range);
  if (rc >= 0) rc = check_range(&range);
  if (rc < 0) return sdml_throw(L, rc);
  sdkl_reader *r = sdkl_new_reader(L, sdkl_topic_self(L), &range);
  rc = locate(L, sdkl_topic_self(L), &range, r);
  if (rc < 0) return sdml_throw(L, rc);
  sdkl_topic_self(L);                         /* It may have been closed during the wait. */
  r->parked = range.reverse || range.has_key; /* A scan may want only the span. */
  rc = r->parked ? 0 : sdkl_read_on(r);
  if (rc < 0) return sdml_throw(L, rc);
  lua_pushvalue(L, 3);
  lua_pushcclosure(L, sdkl_iterate, 1);
  lua_pushnil(L);
  lua_pushnil(L);
  lua_pushvalue(L, 3);
  return 4;
}
