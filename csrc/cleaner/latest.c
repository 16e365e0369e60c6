/* The last record of each key, for rebuilding state. The part that the cleaner has cleaned holds each key once, so only the keys of the rest are
** mapped: a record of the clean part is a key's last one unless the map knows the key, a record of the rest is if the map has its offset.
*/
#include "base/mem.h"
#include "cleaner/cleanable.h"
#include "cleaner/offset_map.h"
#include "log/read/reader.h"

typedef struct latest {
  sdm_offset_map map;
  sdm_reader *unmapped;
} latest;

static bool wants(void *context, const sdm_record *r) {
  latest *l = context;
  if (r->key_size < 0) return false;
  return sdm_offset_map_get(&l->map, sdm_hash128(r->key, (size_t)r->key_size)) <= r->offset;
}

static void free_latest(void *context) {
  latest *l = context;
  sdm_reader_close(l->unmapped);
  sdm_offset_map_free(&l->map);
  sdm_free(l);
}

/* Can be repeated after SDM_WOULD_BLOCK. */
static int map_keys(void *context) {
  latest *l = context;
  sdm_record record;
  int rc = 0;
  while (l->unmapped && (rc = sdm_reader_next(l->unmapped, &record)) == 1) {
    if (record.key_size < 0) continue;
    if (!sdm_offset_map_put(&l->map, sdm_hash128(record.key, (size_t)record.key_size), record.offset)) return sdm_no_memory();
  }
  if (rc < 0) return rc;
  sdm_reader_close(l->unmapped);
  l->unmapped = NULL;
  return 0;
}

/* A map's usual first size would dominate the cost of a topic with many small partitions. */
static size_t map_budget(int64_t records) {
  enum { FEW = 16384 };
  return records > FEW ? SIZE_MAX / 4 : (size_t)((records > 0 ? records : 0) + 8) * 2 * sizeof(sdm_offset_slot);
}

int sdm_reader_open_latest(sdm_log *log, int64_t from, int64_t to, unsigned flags, sdm_reader **out) {
  sdm_reader *r = NULL;
  latest *l = sdm_calloc(1, sizeof *l);
  if (!l) return sdm_no_memory();
  int64_t dirty = sdm_first_dirty(log), end;
  int rc = sdm_log_latest(log, &end);
  if (rc == 0 && to > end) to = end;             /* one end for both readings */
  if (rc == 0) rc = sdm_reader_open(log, from, to, flags, &r);
  if (rc == 0 && dirty < from) dirty = from;
  if (rc == 0) rc = sdm_offset_map_init(&l->map, map_budget(to - dirty), 0.75);
  if (rc == 0 && dirty < to) rc = sdm_reader_open(log, dirty, to, flags, &l->unmapped);
  if (rc == 0) rc = map_keys(l);
  if (rc < 0 && rc != SDM_WOULD_BLOCK) {
    sdm_reader_close(r);
    free_latest(l);
    return rc;
  }
  sdm_reader_set_filter(r, &(sdm_reader_filter){.wants = wants, .free = free_latest, .context = l, .prepare = map_keys});
  *out = r;
  return 0;
}
