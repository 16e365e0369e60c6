#include "table/hash_table.h"

#include <string.h>

#include "base/xxh.h"

/* A slot has 40 bits for the entry's position plus one, 8 bits of the key's hash and 16 check
** bits. An empty slot has check bits too, so that a zeroed page does not read as absent keys. */
enum { TAG_SHIFT = 40, CHECK_SHIFT = 48, CHECKSUM_BYTES = 4 };

static uint64_t slot_parity(uint64_t index, uint64_t slot) {
  slot ^= slot >> 32;
  return (slot ^ slot >> 16 ^ (index << 1 | 1)) & 0xffff;
}

static uint64_t seal_slot(uint64_t index, uint64_t bits) {
  return bits | slot_parity(index, bits) << CHECK_SHIFT;
}

static uint64_t slot_position(uint64_t slot) { return slot % SDM_TABLE_SIZE_MAX - 1; }

static uint64_t hash_key(const sdm_table_file *f, const void *key, size_t size) {
  return sdm_hash64_on(f->header.seed, key, size);
}

static uint64_t home_slot(const sdm_table_file *f, uint64_t hash) {
  return (hash >> 32) * f->header.slot_count >> 32;
}

static uint64_t following_slot(const sdm_table_file *f, uint64_t index) {
  return index + 1 < f->header.slot_count ? index + 1 : 0;
}

static uint32_t entry_checksum(const sdm_table_file *f, uint64_t position, uint64_t size) {
  const uint8_t *body = f->heap + position + CHECKSUM_BYTES;
  return (uint32_t)sdm_hash64_on(f->header.seed + position, body, size - CHECKSUM_BYTES);
}

static uint8_t *put_varint(uint8_t *p, uint64_t n) {
  for (; n >= 0x80; n >>= 7) *p++ = (uint8_t)(n | 0x80);
  *p++ = (uint8_t)n;
  return p;
}

/* Invalid input decodes to some number, and then fails the checksum. */
static inline uint64_t get_varint(const uint8_t **p, const uint8_t *end) {
  uint64_t n = 0;
  for (unsigned shift = 0; shift < 64 && *p < end; shift += 7) {
    uint8_t byte = *(*p)++;
    n |= (uint64_t)(byte & 0x7f) << shift;
    if (byte < 0x80) break;
  }
  return n;
}

int sdm_table_entry_at(sdm_table_file *f, uint64_t position, sdm_table_entry *out) {
  uint64_t limit = atomic_load_explicit(&f->page->heap_allocated, memory_order_relaxed);
  if (limit > f->header.heap_limit || position >= limit || limit - position <= CHECKSUM_BYTES) {
    return sdm_table_file_corrupt(f);
  }
  const uint8_t *start = f->heap + position, *end = f->heap + limit, *p = start + CHECKSUM_BYTES;
  __builtin_prefetch(start + 64);
  __builtin_prefetch(start + 128);
  uint64_t key_size = get_varint(&p, end), value_field = get_varint(&p, end);
  uint64_t value_size = value_field > 0 ? value_field - 1 : 0;
  out->partition = (uint32_t)get_varint(&p, end);
  out->offset = (int64_t)get_varint(&p, end);
  out->timestamp = (int64_t)get_varint(&p, end);
  if ((key_size | value_size) > INT32_MAX || key_size + value_size > (uint64_t)(end - p)) {
    return sdm_table_file_corrupt(f);
  }
  out->key = p;
  out->key_size = (int32_t)key_size;
  out->value = p + key_size;
  out->value_size = value_field > 0 ? (int32_t)value_size : -1;
  out->position = position;
  out->size = (uint64_t)(p - start) + key_size + value_size;
  uint32_t checksum = entry_checksum(f, position, out->size);
  return memcmp(start, &checksum, CHECKSUM_BYTES) == 0 ? 0 : sdm_table_file_corrupt(f);
}

/* Returns 1 with the key's slot and entry, or 0 with the empty slot that it would take. */
static inline int probe(sdm_table_file *f, uint64_t hash, const void *key, size_t size,
                        uint64_t *index, sdm_table_entry *out) {
  *index = home_slot(f, hash);
  for (uint64_t n = 0; n < f->header.slot_count; n++, *index = following_slot(f, *index)) {
    uint64_t slot = atomic_load_explicit(&f->slots[*index], memory_order_acquire);
    if (slot_parity(*index, slot) != 0) break;
    if (slot_position(slot) == SDM_TABLE_NONE) return 0;
    if ((uint8_t)(slot >> TAG_SHIFT) != (uint8_t)hash) continue;
    if (sdm_table_entry_at(f, slot_position(slot), out) != 0) break;
    if ((size_t)out->key_size == size && (size == 0 || memcmp(out->key, key, size) == 0)) return 1;
  }
  return sdm_table_file_corrupt(f);
}

int sdm_table_find(sdm_table_file *f, const void *key, size_t size, sdm_table_entry *out) {
  uint64_t index;
  int rc = probe(f, hash_key(f, key, size), key, size, &index, out);
  return rc == 1 ? out->value_size >= 0 : rc;
}

/* Neighboring slots point to unrelated parts of the heap. */
static void prefetch_entry(const sdm_table_file *f, uint64_t index) {
  if (index >= f->header.slot_count) return;
  uint64_t position = slot_position(atomic_load_explicit(&f->slots[index], memory_order_relaxed));
  if (position >= f->header.heap_limit) return;
  for (int line = 0; line < 3; line++) __builtin_prefetch(f->heap + position + 64 * line);
}

int sdm_table_next(sdm_table_file *f, uint64_t *cursor, sdm_table_entry *out) {
  enum { AHEAD = 16 };
  for (; *cursor < f->header.slot_count; ++*cursor) {
    prefetch_entry(f, *cursor + AHEAD);
    uint64_t slot = atomic_load_explicit(&f->slots[*cursor], memory_order_acquire);
    if (slot_parity(*cursor, slot) != 0) return sdm_table_file_corrupt(f);
    if (slot_position(slot) == SDM_TABLE_NONE) continue;
    if (sdm_table_entry_at(f, slot_position(slot), out) != 0) return SDM_CORRUPT;
    if (out->value_size < 0) continue;
    ++*cursor;
    return 1;
  }
  return 0;
}

/* Compares positions only, so that a scan of the heap reads no other entries. */
int sdm_table_is_newest(sdm_table_file *f, const sdm_table_entry *e) {
  uint64_t index = home_slot(f, hash_key(f, e->key, (size_t)e->key_size));
  for (uint64_t n = 0; n < f->header.slot_count; n++, index = following_slot(f, index)) {
    uint64_t slot = atomic_load_explicit(&f->slots[index], memory_order_relaxed);
    if (slot_parity(index, slot) != 0) break;
    if (slot_position(slot) == SDM_TABLE_NONE) return 0;
    if (slot_position(slot) == e->position) return 1;
  }
  return sdm_table_file_corrupt(f);
}

const void *sdm_table_home(const sdm_table_file *f, const void *key, size_t size) {
  return (const void *)&f->slots[home_slot(f, hash_key(f, key, size))];
}

int sdm_table_clear_slots(sdm_table_file *f) {
  uint64_t index = f->state.slots_cleared, end = index + SDM_TABLE_STEP / sizeof *f->slots;
  if (index == f->header.slot_count) return 1;
  if (end > f->header.slot_count) end = f->header.slot_count;
  int rc = sdm_table_allocate_slots(f, index, end);
  if (rc < 0) return rc;
  for (; index < end; index++) {
    atomic_store_explicit(&f->slots[index], seal_slot(index, 0), memory_order_relaxed);
  }
  f->state.slots_cleared = index;
  rc = sdm_table_commit(f);
  return rc < 0 ? rc : index == f->header.slot_count;
}

static uint64_t write_entry(sdm_table_file *f, uint64_t position, const sdm_table_entry *e) {
  uint8_t *start = f->heap + position, *p = start + CHECKSUM_BYTES;
  p = put_varint(p, (uint64_t)e->key_size);
  p = put_varint(p, (uint64_t)e->value_size + 1);
  p = put_varint(p, e->partition);
  p = put_varint(p, (uint64_t)e->offset);
  p = put_varint(p, (uint64_t)e->timestamp);
  if (e->key_size > 0) p = mempcpy(p, e->key, (size_t)e->key_size);
  if (e->value_size > 0) p = mempcpy(p, e->value, (size_t)e->value_size);
  uint32_t checksum = entry_checksum(f, position, (uint64_t)(p - start));
  memcpy(start, &checksum, CHECKSUM_BYTES);
  return (uint64_t)(p - start);
}

int sdm_table_insert(sdm_table_file *f, const sdm_table_entry *e) {
  sdm_table_state *s = &f->state;
  sdm_table_entry old = {0};
  uint64_t index, hash = hash_key(f, e->key, (size_t)e->key_size);
  int found = probe(f, hash, e->key, (size_t)e->key_size, &index, &old);
  if (found < 0) return found;
  bool was_live = found && old.value_size >= 0, is_live = e->value_size >= 0;
  if (!was_live && !is_live) return 0;

  uint64_t end = s->heap_used + SDM_TABLE_ENTRY_OVERHEAD + (uint64_t)e->key_size +
                 (is_live ? (uint64_t)e->value_size : 0);
  bool crowded = !found && s->slots_used >= f->header.slot_count / 8 * 7;
  if (crowded || end > f->header.heap_limit) return SDM_TABLE_NO_ROOM;
  int rc = sdm_table_allocate(f, end);
  if (rc < 0) return rc;

  uint64_t size = write_entry(f, s->heap_used, e);
  s->slot_index = index;
  s->slot = seal_slot(index, (hash & 0xff) << TAG_SHIFT | (s->heap_used + 1));
  s->heap_used += size;
  s->slots_used += !found;
  s->keys = s->keys + is_live - was_live;
  s->live_bytes = s->live_bytes + (is_live ? size : 0) - (was_live ? old.size : 0);
  return 0;
}
