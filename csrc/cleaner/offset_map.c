/* Open addressing with linear probing. Invariant: count <= limit < capacity, so every probe ends.
** A key's probe passes only keys whose `hi` is at least its own (ordered hashing), so a search for an absent key ends early even in a full table. */
#include "cleaner/offset_map.h"

#include "base/err.h"
#include "base/mem.h"
#include "os/host.h"

enum { FIRST_BYTES = 1 << 16, HUGE_PAGE = 2 << 20, LARGE_BYTES = 32 << 20 };

/* A full map has the slowest lookups, so its marks may exceed the budget by this fraction. */
enum { MARKS_SHARE = 32 };

/* Probes get long in a crowded table, so the configured load applies only once it cannot grow. */
#define GROWING_LOAD 0.6

static bool set_table(sdm_offset_map *m, size_t bytes) {
  if (bytes > m->budget) bytes = m->budget;
  sdm_offset_slot *slots = sdm_pages_alloc(bytes);
  if (!slots) return false;
  m->slots = slots;
  m->bytes = bytes;
  m->capacity = bytes / sizeof *slots;
  m->limit = (uint64_t)((double)m->capacity * (bytes < m->budget && m->load > GROWING_LOAD ? GROWING_LOAD : m->load));
  if (m->limit == 0) m->limit = 1;
  if (m->limit >= m->capacity) m->limit = m->capacity - 1;
  return true;
}

int sdm_offset_map_init(sdm_offset_map *m, size_t budget, double load_factor) {
  *m = (sdm_offset_map){.budget = budget, .load = load_factor};
  if (budget < SDM_OFFSET_MAP_LEAST) return sdm_fail(SDM_MISUSE, "an offset map of %zu bytes has no room for a key", budget);
  return set_table(m, FIRST_BYTES) ? 0 : sdm_no_memory();
}

void sdm_offset_map_free(sdm_offset_map *m) {
  sdm_pages_free(m->slots, m->bytes);
  sdm_free(m->marks);
  *m = (sdm_offset_map){0};
}

/* Slots are roughly in the order of their hashes, so the new table's pages are touched at the pace at which the old ones are released. */
static bool resize(sdm_offset_map *m, size_t bytes) {
  sdm_offset_map old = *m;
  size_t released = 0;
  if (m->bytes >= m->budget || !set_table(m, bytes)) return false;
  for (uint64_t i = 0; i < old.capacity && old.count > 0; i++) {
    const sdm_offset_slot *s = &old.slots[i];
    if (s->offset) sdm_offset_map_set(m, *s);
    if (i * sizeof *s < released + HUGE_PAGE) continue;
    sdm_pages_free((char *)old.slots + released, HUGE_PAGE);
    released += HUGE_PAGE;
  }
  sdm_pages_free((char *)old.slots + released, old.bytes - released);
  return true;
}

bool sdm_offset_map_grow(sdm_offset_map *m) {
  while (m->count >= m->limit) {
    /* Copying a large table once more for a last small step costs more than the spare slots. */
    bool last = m->bytes >= LARGE_BYTES && m->bytes > m->budget / 3;
    if (!resize(m, last ? m->budget : 2 * m->bytes)) return false;
  }
  return true;
}

/* Many records may share few keys, so this stops at three huge pages. */
void sdm_offset_map_expect(sdm_offset_map *m, int64_t keys) {
  enum { FEW = 10000, MANY = 50000 };
  if (keys > FEW && m->count == 0 && m->bytes == FIRST_BYTES) resize(m, keys > MANY ? 3 * HUGE_PAGE : HUGE_PAGE);
}

void sdm_offset_map_reserve(sdm_offset_map *m, double keys) {
  double bytes = keys / GROWING_LOAD * sizeof *m->slots;
  if (bytes > (double)m->bytes) resize(m, bytes < (double)m->budget ? ((size_t)bytes / HUGE_PAGE + 1) * HUGE_PAGE : m->budget);
}

void sdm_offset_map_mark(sdm_offset_map *m, int64_t from, int64_t to) {
  size_t words = (size_t)(to - from) / 64 + 1;
  size_t room = m->budget - m->bytes + m->budget / MARKS_SHARE;
  if (words > room / sizeof *m->marks || !(m->marks = sdm_calloc(words, sizeof *m->marks))) return;
  for (const sdm_offset_slot *s = m->slots; s < m->slots + m->capacity; s++) {
    uint64_t bit = (uint64_t)(s->offset - 1 - from), used = bit < (uint64_t)(to - from);
    m->marks[bit / 64 * used] |= used << bit % 64;
  }
  m->marked_from = from;
  m->marked_to = to;
}

bool sdm_offset_map_has_hole(const sdm_offset_map *m, int64_t from, int64_t to) {
  int64_t end = to < m->marked_to ? to : m->marked_to;
  for (int64_t bit = from > m->marked_from ? from - m->marked_from : 0; bit < end - m->marked_from; bit = (bit | 63) + 1) {
    uint64_t rest = ~m->marks[bit >> 6] >> (bit & 63);
    if (rest) return sdm_offset_map_next_marked(m, m->marked_from + bit + __builtin_ctzll(rest), end) < end;
  }
  return false;
}

int64_t sdm_offset_map_next_marked(const sdm_offset_map *m, int64_t offset, int64_t end) {
  for (int64_t bit = offset - m->marked_from; bit < end - m->marked_from; bit = (bit | 63) + 1) {
    uint64_t rest = m->marks[bit >> 6] >> (bit & 63);
    if (rest) return m->marked_from + bit + __builtin_ctzll(rest);
  }
  return end;
}
