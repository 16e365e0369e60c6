#include "store/table/counter.h"

#include "format/deadline.h"
#include "store/table/sweep.h"
#include "store/topic.h"

enum { DIGITS_MAX = 15, KEY_BYTES_MAX = 65535 };

/* The sum of two such numbers is exact in every Lua. */
static bool is_small_integer(double n) { return n > -1e15 && n < 1e15 && n == (double)(int64_t)n; }

static bool parse(const uint8_t *text, int32_t size, int64_t *out) {
  int32_t first = size > 0 && text[0] == '-';
  int64_t n = 0;
  if (size == first || size - first > DIGITS_MAX) return false;
  for (int32_t i = first; i < size; i++) {
    if (text[i] < '0' || text[i] > '9') return false;
    n = n * 10 + (text[i] - '0');
  }
  *out = first ? -n : n;
  return true;
}

/* Leaves the key's value in c->sum. */
static bool read_counter(sdm_table *t, sdm_table_increment *c, int64_t now, int64_t *deadline) {
  sdm_table_entry e;
  int rc = sdm_table_find(t->view, c->key, c->key_size, &e);
  if (rc == 1 && !sdm_table_entry_has_expired(&e, now)) {
    *deadline = e.deadline;
    return parse(e.value, e.value_size, &c->sum);
  }
  if (rc < 0 || !is_small_integer(c->init)) return false;
  c->sum = (int64_t)c->init;
  *deadline = c->ttl_ms > 0 ? now + (int64_t)c->ttl_ms : 0;
  return c->ttl_ms == 0 || *deadline > 0;
}

static int incr_in_turn(sdm_table *t, sdm_topic *topic, sdm_table_increment *c, int64_t now) {
  uint8_t text[SDM_DECIMAL_MAX], header[SDM_DEADLINE_HEADER_MAX];
  int64_t since, deadline;
  if (!is_small_integer(c->step) || !is_small_integer(c->ttl_ms) || c->key_size > KEY_BYTES_MAX ||
      !sdm_table_is_at_end(t, topic, now, &since) || !read_counter(t, c, now, &deadline) ||
      deadline >= SDM_DEADLINE_MAX) {
    return 0;
  }
  c->sum += (int64_t)c->step;
  sdm_table_write w = {.record = {.timestamp = now,
                                  .key = c->key,
                                  .key_size = (int32_t)c->key_size,
                                  .value = text,
                                  .value_size = (int32_t)(sdm_put_decimal(text, c->sum) - text)},
                       .since = &since,
                       .partitions = 1};
  if (deadline != 0) {
    int rc = sdm_sweep_enable(topic, now);
    if (rc != 0) return rc;
    w.record.headers = header;
    w.record.headers_size = sdm_deadline_encode(header, deadline);
    w.record.header_count = 1;
  }
  int rc = sdm_table_put_in_turn(t, topic, &w, now, &c->status);
  c->offset = w.record.offset;
  return rc;
}

int sdm_table_incr(sdm_table *t, sdm_topic *topic, sdm_table_increment *c, int64_t now) {
  _Atomic uint32_t *turn = sdm_table_take_turn(t);
  if (!turn) return 0;
  int rc = incr_in_turn(t, topic, c, now);
  sdm_turn_leave(turn);
  return rc;
}
