#include "journal/record.h"

#include "base/bytes.h"
#include "base/xxh.h"

static const char MAGIC[8] = "SDMJRNL";
enum { VERSION = 1, CHECKSUM = 8 };

void sdm_journal_header_encode(uint8_t *out, const sdm_journal_header *h) {
  memcpy(out, MAGIC, sizeof MAGIC);
  sdm_put64(out + 8, VERSION);
  memcpy(out + 16, h->boot_id, SDM_BOOT_ID);
  sdm_put64(out + 32, h->seed);
  sdm_put64(out + 40, h->decided);
  sdm_put64(out + 48, sdm_hash64(out, 48));
}

bool sdm_journal_header_decode(const uint8_t *bytes, size_t size, sdm_journal_header *out) {
  if (size < SDM_JOURNAL_HEADER || memcmp(bytes, MAGIC, sizeof MAGIC) != 0) return false;
  memcpy(out->boot_id, bytes + 16, SDM_BOOT_ID);
  out->seed = sdm_get64(bytes + 32);
  out->decided = sdm_get64(bytes + 40);
  return sdm_get64(bytes + 8) == VERSION && sdm_get64(bytes + 48) == sdm_hash64(bytes, 48);
}

/* The seed and the position keep a user's bytes, or a stale block, from passing for a record. */
static uint64_t checksum(const uint8_t *bytes, size_t size, uint64_t seed, uint64_t position) {
  uint8_t both[16];
  sdm_put64(both, position);
  sdm_put64(both + 8, sdm_hash64(bytes + CHECKSUM, size - CHECKSUM));
  return sdm_hash64_on(seed, both, sizeof both);
}

void sdm_journal_record_seal(uint8_t *bytes, const sdm_journal_record *r, uint64_t seed,
                             int64_t position) {
  sdm_put32(bytes + 8, (uint32_t)r->size);
  sdm_put32(bytes + 12, (uint32_t)seed << 8 | r->type);
  sdm_put64(bytes + 16, (uint64_t)r->synced);
  sdm_put64(bytes, checksum(bytes, r->size, seed, (uint64_t)position));
}

/* The tag beside the type makes it cheap to search for a record. */
bool sdm_journal_record_check(const uint8_t *bytes, size_t size, uint64_t seed, int64_t position,
                              sdm_journal_record *out) {
  if (size < SDM_JOURNAL_RECORD) return false;
  uint32_t type = sdm_get32(bytes + 12) ^ (uint32_t)seed << 8;
  if (type != SDM_JOURNAL_COMMIT && type != SDM_JOURNAL_MARKS) return false;
  *out = (sdm_journal_record){(sdm_journal_type)type, sdm_get32(bytes + 8),
                              (int64_t)sdm_get64(bytes + 16)};
  return out->size >= SDM_JOURNAL_RECORD && out->size <= size &&
         sdm_get64(bytes) == checksum(bytes, out->size, seed, (uint64_t)position);
}

bool sdm_journal_record_decode(const uint8_t *file, size_t size, uint64_t seed, size_t position,
                               sdm_journal_record *out) {
  return position <= size &&
         sdm_journal_record_check(file + position, size - position, seed, (int64_t)position, out);
}

void sdm_journal_part_encode(uint8_t *out, const sdm_journal_part *p) {
  sdm_put32(out, p->slot);
  sdm_put32(out + 4, p->size);
  sdm_put32(out + 8, (uint32_t)p->count);
  sdm_put64(out + 12, (uint64_t)p->first);
}

sdm_journal_part sdm_journal_part_decode(const uint8_t *bytes) {
  return (sdm_journal_part){sdm_get32(bytes), sdm_get32(bytes + 4), (int32_t)sdm_get32(bytes + 8),
                            (int64_t)sdm_get64(bytes + 12)};
}

void sdm_journal_mark_encode(uint8_t *out, const sdm_journal_mark *m) {
  sdm_put32(out, m->slot);
  sdm_put32(out + 4, (uint32_t)m->partition);
  memcpy(out + 8, m->topic_id.bytes, sizeof m->topic_id.bytes);
  sdm_put64(out + 24, (uint64_t)m->end);
  sdm_put64(out + 32, (uint64_t)m->segment_base);
  sdm_put64(out + 40, (uint64_t)m->position);
}

sdm_journal_mark sdm_journal_mark_decode(const uint8_t *bytes) {
  sdm_journal_mark m = {.slot = sdm_get32(bytes),
                        .partition = (int32_t)sdm_get32(bytes + 4),
                        .end = (int64_t)sdm_get64(bytes + 24),
                        .segment_base = (int64_t)sdm_get64(bytes + 32),
                        .position = (int64_t)sdm_get64(bytes + 40)};
  memcpy(m.topic_id.bytes, bytes + 8, sizeof m.topic_id.bytes);
  return m;
}
