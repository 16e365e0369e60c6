/* Finds the first record at or after a time.
**
** A broker searches only the first segment that has had such a timestamp. If those records were
** trimmed or compacted away, it finds nothing, even if later segments have more (KAFKA-21317). So
** that answer is checked against the last records of the log, by looking up the newest of their
** timestamps:
**
**   1. If the broker cannot find that either, a segment hides records. The log is then read from
**      its start until the first match, which is usually its first record.
**   2. Otherwise every record before the one that it finds is older than the time. If timestamps
**      are in order, so are the last records, and nothing more is read. If not, the next NEAR
**      offsets are.
**
** The limit in 2 keeps a late record from causing a scan of the whole log. A hidden record can thus
** still be missed, but only if the log ends with records that are no newer than one in the hiding
** segment.
*/
#include "base/clock.h"
#include "lua_kafka/sdkl.h"

enum { LAST = 16, NEAR = 1024, TRIES = 3 };

typedef struct lookup {
  sdkl_topic *topic;
  int32_t partition;
  int64_t ms, found;
} lookup;

static int try_time(sdkl_store *s, void *of, int timeout_ms) {
  lookup *l = of;
  if (!l->topic->name) return sdm_fail(SDM_CLOSED, "the topic is closed");
  return sdk_offset_for_time(s->client, l->topic->name, l->partition, l->ms, timeout_ms, &l->found);
}

/* Returns 1 and sets l->found, 0 if the broker finds no record, or a failure. */
static int ask_broker(lua_State *L, lookup *l, int64_t until) {
  return sdkl_try_until(L, l->topic->store, until, try_time, l);
}

/* The same, by reading the offsets [from, to). It fetches little ahead within the first NEAR. */
static int search(lua_State *L, lookup *l, int64_t from, int64_t to) {
  sdkl_time_scan scan = {.partition = l->partition, .ms = l->ms, .is_short = true};
  int64_t near_end = sdm_min(to, from + NEAR);
  int rc = sdkl_scan_times(L, l->topic, from, near_end, &scan);
  scan.is_short = false;
  if (rc == 0) rc = sdkl_scan_times(L, l->topic, near_end, to, &scan);
  if (rc == 1) l->found = scan.found;
  return rc;
}

/* Reads the end of the log, and moves *from back to where it began. The last offsets may have only
** transaction markers or gaps, so it continues backward until it has met a record. */
static int scan_last(lua_State *L, sdkl_topic *t, int64_t start, int64_t *from,
                     sdkl_time_scan *scan) {
  int rc = 0;
  for (int64_t width = LAST; rc == 0 && !scan->has_record && *from > start; width *= 4) {
    int64_t to = *from;
    *from = sdm_max(start, to - width);
    rc = sdkl_scan_times(L, t, *from, to, scan);
  }
  return rc;
}

/* For a time that the broker has not found. Returns as ask_broker does. */
static int find_hidden(lua_State *L, lookup *l) {
  sdkl_topic *t = l->topic;
  int64_t start, end;
  int rc = sdkl_try_bounds(L, t, l->partition, sdkl_patience(t->store), &start, &end);
  if (rc < 0) return rc;

  sdkl_time_scan last = {.partition = l->partition, .ms = l->ms, .is_short = true};
  int64_t last_from = end;
  rc = scan_last(L, t, start, &last_from, &last);
  if (rc < 0) return rc;
  bool ends_with_match = rc == 1;
  if (last_from == start) {
    l->found = last.found;
    return rc;
  }
  if (ends_with_match) {
    rc = ask_broker(L, l, sdkl_patience(t->store)); /* The match may have just been appended. */
    return rc != 0 ? rc : search(L, l, start, end);
  }

  bool lacks_timestamps = last.newest < 0;
  lookup newest = {.topic = t, .partition = l->partition, .ms = last.newest, .found = start};
  rc = lacks_timestamps ? 1 : ask_broker(L, &newest, sdkl_patience(t->store));
  if (rc < 0) return rc;
  if (rc == 0) return search(L, l, start, last_from);
  return search(L, l, newest.found, sdm_min(last_from, newest.found + NEAR));
}

int sdkl_try_time(lua_State *L, sdkl_topic *t, int32_t partition, int64_t ms, int64_t until,
                  int64_t *offset) {
  lookup l = {.topic = t, .partition = partition, .ms = sdm_max(ms, 0)};
  int rc = sdkl_usable(t->store);
  if (rc < 0) return rc;
  /* Retention may delete the offsets that are being read. */
  for (int i = 0; i < TRIES; i++) {
    rc = ask_broker(L, &l, until);
    if (rc == 0) rc = find_hidden(L, &l);
    if (rc != SDM_OFFSET_OUT_OF_RANGE) break;
  }
  *offset = l.found;
  return rc;
}
