/* The stage: one-record appends gather in shared memory and become one batch in the file. How it is published and what a death leaves is
** told in control.h. Everything here happens under control->lock.
*/
#include "log/stage.h"

#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "os/mapping.h"

static uint32_t count_of(const sdm_end *e) { return atomic_load_explicit(&e->staged_count, memory_order_relaxed); }
static uint32_t bytes_of(const sdm_end *e) { return atomic_load_explicit(&e->staged_bytes, memory_order_relaxed); }

static bool near(int64_t a, int64_t b) {
  int64_t apart = sdm_sub_sat(a, b);
  return apart > -INT32_MAX && apart < INT32_MAX;
}

bool sdm_stage_fits(const sdm_end *e, const sdm_record *r, int64_t most, bool append_time, int64_t capacity, int64_t now, int64_t linger_ms) {
  if (append_time != (e->staged_append_time == 1) || !near(r->timestamp, e->staged_timestamp)) return false;
  if (append_time && e->staged_max_timestamp != now) return false;         /* such a batch has one timestamp */
  if (sdm_sub_sat(now, e->staged_since_ms) > linger_ms) return false;
  int64_t left = capacity - SDM_BATCH_HEADER - (int64_t)bytes_of(e);
  return most <= left || (int64_t)sdm_record_size(r, e->sealed_end, e->staged_timestamp) <= left;
}

static void begin(sdm_end *e, const sdm_record *r, bool append_time, int64_t now) {
  e->staged_timestamp = r->timestamp;
  e->staged_append_time = append_time ? 1 : 0;
  e->staged_max_timestamp = append_time ? now : SDM_NO_TIMESTAMP;
  e->staged_tombstone = -1;
  e->staged_since_ms = now;
  e->staged_crc = 0;
  atomic_store_explicit(&e->staged_bytes, 0, memory_order_relaxed);
}

static uint8_t *encode(uint8_t *to, const sdm_record *r, const sdm_end *e) {
  size_t span = sdm_mapping_safe_span(to);
  size_t size = span <= SDM_STAGE_BYTES ? sdm_record_size(r, e->sealed_end, e->staged_timestamp) : 0;
  uint8_t *bytes = size > span ? sdm_malloc(size) : NULL;
  if (!bytes) return sdm_record_encode(to, r, e->sealed_end, e->staged_timestamp);
  sdm_record_encode(bytes, r, e->sealed_end, e->staged_timestamp);
  to = sdm_mapping_copy(to, bytes, size);
  sdm_free(bytes);
  return to;
}

void sdm_stage_add(sdm_control *c, const sdm_record *r, bool append_time, int64_t now) {
  SDM_ASSERT(sdm_lock_is_held(&c->lock));
  SDM_ASSERT(r->offset == sdm_end_offset(sdm_control_end(c)));
  SDM_ASSERT(r->offset < atomic_load(&c->reserved_end));
  sdm_end *e = sdm_control_end(c);
  uint32_t count = count_of(e);
  if (count == 0) begin(e, r, append_time, now);
  uint32_t used = bytes_of(e);
  uint8_t *start = sdm_control_stage(c) + SDM_BATCH_HEADER + used;
  size_t size = (size_t)(encode(start, r, e) - start);
  SDM_ASSERT(SDM_BATCH_HEADER + used + size <= SDM_STAGE_CAPACITY);
  sdm_stage_publish(c, e, r, r->offset, start, size);
}

void sdm_stage_add_unpublished(sdm_control *c, const sdm_record *records, int32_t count, bool append_time, int64_t now) {
  SDM_ASSERT(sdm_lock_is_held(&c->lock));
  sdm_end *e = sdm_control_end(c);
  if (count_of(e) == 0) begin(e, records, append_time, now);
  uint8_t *first = sdm_control_stage(c) + SDM_BATCH_HEADER, *start = first + bytes_of(e);
  for (const sdm_record *r = records; r < records + count; r++) {
    uint8_t *end = encode(start, r, e);
    sdm_stage_account(e, r, r->offset, start, (size_t)(end - start));
    start = end;
  }
  SDM_ASSERT(start - sdm_control_stage(c) <= SDM_STAGE_CAPACITY);
  atomic_store_explicit(&e->staged_bytes, (uint32_t)(start - first), memory_order_release);
}

void sdm_stage_header(const sdm_end *e, sdm_batch *out) {
  uint32_t count = count_of(e);
  *out = (sdm_batch){
    .base_offset = e->sealed_end, .size = SDM_BATCH_HEADER + (int32_t)bytes_of(e), .leader_epoch = 0,
    .attributes = e->staged_append_time ? SDM_ATTR_APPEND_TIME : 0, .last_offset_delta = (int32_t)count - 1,
    .base_timestamp = e->staged_timestamp, .max_timestamp = e->staged_max_timestamp,
    .producer_id = SDM_NO_PRODUCER, .producer_epoch = -1, .base_sequence = -1, .count = (int32_t)count,
  };
}

bool sdm_stage_lacks(sdm_control *c, sdm_record_test *matches, const void *context, int64_t since) {
  const sdm_end *e = sdm_control_end(c);
  sdm_batch b;
  sdm_record_iter it;
  sdm_record other;
  int rc;
  if (since < e->sealed_end || since > sdm_end_offset(e) || sdm_stage_size(e) > SDM_STAGE_CAPACITY) return false;
  sdm_stage_header(e, &b);
  sdm_record_iter_init(&it, &b, sdm_control_stage(c) + SDM_BATCH_HEADER, bytes_of(e));
  while ((rc = sdm_record_next(&it, &other)) == 1 && !(other.offset >= since && matches(&other, context))) continue;
  return rc == 0;
}

bool sdm_record_has_key_of(const sdm_record *r, const void *other) { return sdm_same_key(r, other); }

bool sdm_stage_lacks_key(sdm_control *c, const sdm_record *r, int64_t since) { return sdm_stage_lacks(c, sdm_record_has_key_of, r, since); }

/* Computes the stage's fields from its first `count` records, without changing the page. */
static int summarize(sdm_control *c, uint32_t count, sdm_end *e) {
  const uint8_t *start = sdm_control_stage(c) + SDM_BATCH_HEADER, *p = start;
  sdm_batch b;
  sdm_record_iter it;
  sdm_record r;
  memcpy(e, sdm_control_end(c), sizeof *e);
  if (count > SDM_STAGE_BYTES) return sdm_fail(SDM_CORRUPT, "the shared append buffer claims %u records", count);
  atomic_store_explicit(&e->staged_count, count, memory_order_relaxed);
  atomic_store_explicit(&e->staged_bytes, SDM_STAGE_BYTES - SDM_BATCH_HEADER, memory_order_relaxed);
  sdm_stage_header(e, &b);
  sdm_record_iter_init(&it, &b, start, SDM_STAGE_BYTES - SDM_BATCH_HEADER);
  e->staged_crc = 0;
  e->staged_tombstone = -1;
  if (!e->staged_append_time) e->staged_max_timestamp = SDM_NO_TIMESTAMP;
  for (uint32_t i = 0; i < count; i++) {
    it.left = 2;                             /* what follows the published records is nobody's: no claim that they fill the stage */
    int rc = sdm_record_next(&it, &r);
    if (rc <= 0) return sdm_fail(SDM_CORRUPT, "record %u of the shared append buffer cannot be read", i);
    sdm_stage_account(e, &r, r.offset, p, (size_t)(it.p - p));
    p = it.p;
  }
  atomic_store_explicit(&e->staged_bytes, (uint32_t)(p - start), memory_order_relaxed);
  return 0;
}

int sdm_stage_repair(sdm_control *c) {
  sdm_end *e = sdm_control_end(c), published;
  int rc = summarize(c, count_of(e), &published);
  if (rc < 0) return rc;
  e->staged_crc = published.staged_crc;
  e->staged_tombstone = published.staged_tombstone;
  e->staged_max_timestamp = published.staged_max_timestamp;
  atomic_store_explicit(&e->staged_bytes, bytes_of(&published), memory_order_relaxed);
  atomic_store_explicit(&c->log_end, sdm_end_offset(e), memory_order_release);
  return 0;
}

/* If the writer crashed during an append, each field may already include one unpublished record. */
bool sdm_stage_intact(sdm_control *c) {
  sdm_end *e = sdm_control_end(c), published, pending;
  int64_t newest = e->staged_max_timestamp;             /* no CRC covers the base timestamp: this gives it away */
  if (summarize(c, count_of(e), &published) < 0) return false;
  const sdm_end *next = summarize(c, count_of(e) + 1, &pending) == 0 ? &pending : &published;
  if (bytes_of(e) != bytes_of(&published) && bytes_of(e) != bytes_of(next)) return false;
  if (e->staged_crc != published.staged_crc && e->staged_crc != next->staged_crc) return false;
  if (newest != published.staged_max_timestamp && newest != next->staged_max_timestamp) return false;
  return (!e->staged_append_time || e->staged_since_ms == newest) && sdm_stage_repair(c) == 0;
}

bool sdm_stage_intact_within(sdm_control *c, uint32_t most) {
  sdm_end *e = sdm_control_end(c), found;
  bool has_crc = false, has_timestamp = false;
  for (uint32_t count = count_of(e); count <= most && summarize(c, count, &found) == 0; count++) {
    has_crc = has_crc || found.staged_crc == e->staged_crc;
    has_timestamp = has_timestamp || found.staged_max_timestamp == e->staged_max_timestamp;
  }
  return has_crc && has_timestamp && sdm_stage_repair(c) == 0;
}
