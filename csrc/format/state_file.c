#include "format/state_file.h"

#include <string.h>

#include "base/bytes.h"
#include "base/xxh.h"

enum { MAGIC_SIZE = 8, VERSION = 1, BODY = 96, CHECKSUM = 96, USED = 104 };
/* A slot of a release before 0.5.0 has zeros in place of the marks. */
enum { MARKS = 104, MARKS_CHECKSUM = 120, MARKS_END = 128 };
enum { LATE = 128, LATE_CHECKSUM = 160, LATE_END = 168 };
enum { GAP = 168, GAP_CHECKSUM = 184, GAP_END = 192 };
enum { REMOVALS = 192, REMOVALS_CHECKSUM = 200, REMOVALS_END = 208 };
[[gnu::nonstring]] static const char MAGIC[MAGIC_SIZE] = "SDMSTATE";

static void encode_late_purges(const sdm_late_purges *late, uint8_t *slot) {
  if (late->count == 0) return;
  sdm_put64(slot + LATE, (uint64_t)late->count);
  sdm_put64(slot + LATE + 8, (uint64_t)late->end);
  sdm_put64(slot + LATE + 16, (uint64_t)late->recent_from);
  sdm_put64(slot + LATE + 24, (uint64_t)late->recent_end);
  sdm_put64(slot + LATE_CHECKSUM, sdm_hash64(slot, LATE_CHECKSUM));
}

static sdm_late_purges decode_late_purges(const uint8_t *p, size_t size) {
  bool is_valid = size >= LATE_END && sdm_get64(p + LATE_CHECKSUM) == sdm_hash64(p, LATE_CHECKSUM);
  if (!is_valid) return (sdm_late_purges){};
  return (sdm_late_purges){
      .count = (int64_t)sdm_get64(p + LATE),
      .end = (int64_t)sdm_get64(p + LATE + 8),
      .recent_from = (int64_t)sdm_get64(p + LATE + 16),
      .recent_end = (int64_t)sdm_get64(p + LATE + 24),
  };
}

static void encode_crash_gap(sdm_crash_gap gap, uint8_t *slot) {
  if (gap.to == 0) return;
  sdm_put64(slot + GAP, (uint64_t)gap.from);
  sdm_put64(slot + GAP + 8, (uint64_t)gap.to);
  sdm_put64(slot + GAP_CHECKSUM, sdm_hash64(slot, GAP_CHECKSUM));
}

static sdm_crash_gap decode_crash_gap(const uint8_t *p, size_t size) {
  bool is_valid = size >= GAP_END && sdm_get64(p + GAP_CHECKSUM) == sdm_hash64(p, GAP_CHECKSUM);
  if (!is_valid) return (sdm_crash_gap){};
  return (sdm_crash_gap){(int64_t)sdm_get64(p + GAP), (int64_t)sdm_get64(p + GAP + 8)};
}

static void encode_key_removals(int64_t count, uint8_t *slot) {
  if (count == 0) return;
  sdm_put64(slot + REMOVALS, (uint64_t)count);
  sdm_put64(slot + REMOVALS_CHECKSUM, sdm_hash64(slot, REMOVALS_CHECKSUM));
}

static int64_t decode_key_removals(const uint8_t *p, size_t size) {
  if (size < REMOVALS_END) return 0;
  bool is_valid = sdm_get64(p + REMOVALS_CHECKSUM) == sdm_hash64(p, REMOVALS_CHECKSUM);
  return is_valid ? (int64_t)sdm_get64(p + REMOVALS) : 0;
}

void sdm_state_encode(const sdm_state_file *s, uint8_t slot[SDM_STATE_SLOT]) {
  memset(slot, 0, SDM_STATE_SLOT);
  memcpy(slot, MAGIC, MAGIC_SIZE);
  sdm_put32(slot + 8, VERSION);
  sdm_put32(slot + 12, s->clean ? 1 : 0);
  sdm_put64(slot + 16, s->sequence);
  sdm_put64(slot + 24, (uint64_t)s->reserved_end);
  sdm_put64(slot + 32, (uint64_t)s->purge_floor);
  sdm_put64(slot + 40, (uint64_t)s->end);
  sdm_put64(slot + 48, (uint64_t)s->position);
  sdm_put64(slot + 56, (uint64_t)s->cleaned_end);
  sdm_put64(slot + 64, (uint64_t)s->first_append_ms);
  sdm_put64(slot + 72, (uint64_t)s->jitter_ms);
  sdm_put64(slot + 80, (uint64_t)s->log_start);
  sdm_put64(slot + 88, (uint64_t)s->foreign_end);
  sdm_put64(slot + CHECKSUM, sdm_hash64(slot, BODY));
  sdm_put64(slot + MARKS, (uint64_t)s->marks.marked_from);
  sdm_put64(slot + MARKS + 8, s->marks.receives_unmarked ? 1 : 0);
  sdm_put64(slot + MARKS_CHECKSUM, sdm_hash64(slot, MARKS_CHECKSUM));
  encode_late_purges(&s->late_purges, slot);
  encode_crash_gap(s->crash_gap, slot);
  encode_key_removals(s->key_removals, slot);
}

static sdm_expiry_marks decode_marks(const uint8_t *p, size_t size) {
  bool is_valid = size >= MARKS_END && sdm_get64(p + MARKS_CHECKSUM) == sdm_hash64(p, MARKS_CHECKSUM);
  if (!is_valid) return (sdm_expiry_marks){INT64_MAX, false};
  return (sdm_expiry_marks){(int64_t)sdm_get64(p + MARKS), sdm_get64(p + MARKS + 8) != 0};
}

static bool decode_slot(const uint8_t *p, sdm_state_file *out) {
  if (memcmp(p, MAGIC, MAGIC_SIZE) != 0 || sdm_get32(p + 8) != VERSION || sdm_get64(p + CHECKSUM) != sdm_hash64(p, BODY)) return false;
  out->clean = sdm_get32(p + 12) == 1;
  out->sequence = sdm_get64(p + 16);
  out->reserved_end = (int64_t)sdm_get64(p + 24);
  out->purge_floor = (int64_t)sdm_get64(p + 32);
  out->end = (int64_t)sdm_get64(p + 40);
  out->position = (int64_t)sdm_get64(p + 48);
  out->cleaned_end = (int64_t)sdm_get64(p + 56);
  out->first_append_ms = (int64_t)sdm_get64(p + 64);
  out->jitter_ms = (int64_t)sdm_get64(p + 72);
  out->log_start = (int64_t)sdm_get64(p + 80);
  out->foreign_end = (int64_t)sdm_get64(p + 88);
  return true;
}

bool sdm_state_decode(const uint8_t *bytes, size_t size, sdm_state_file *out) {
  sdm_state_file s = {0};
  *out = (sdm_state_file){.purge_floor = -1, .end = -1, .position = -1, .cleaned_end = INT64_MAX, .first_append_ms = -1, .foreign_end = INT64_MAX,
                          .marks = {INT64_MAX, false}};
  bool damaged = size > 0 && size < SDM_STATE_BYTES;
  for (size_t at = 0; at < size && at < SDM_STATE_BYTES; at += SDM_STATE_SLOT) {
    size_t have = size - at < USED ? size - at : USED;
    bool valid = have == USED && decode_slot(bytes + at, &s);
    if (valid) s.marks = decode_marks(bytes + at, size - at);
    if (valid) s.late_purges = decode_late_purges(bytes + at, size - at);
    if (valid) s.crash_gap = decode_crash_gap(bytes + at, size - at);
    if (valid) s.key_removals = decode_key_removals(bytes + at, size - at);
    if (valid && s.sequence > out->sequence) *out = s;
    damaged = damaged || (!valid && !sdm_is_zeroed(bytes + at, have));
  }
  out->damaged = damaged;
  return size == 0 || out->sequence > 0;
}
