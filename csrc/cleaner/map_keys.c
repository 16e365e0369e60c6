#include "cleaner/map_keys.h"

#include "format/batch_records.h"
#include "format/short_record.h"
#include "os/thread.h"

enum { GROUP = 64 };

typedef struct mapper {
  sdm_pass *pass;
  int64_t end; /* the records before this offset are mapped */
  bool full;
  /* Keys whose slots are being prefetched. */
  struct sdm_hash128 hashes[GROUP];
  int64_t offsets[GROUP];
  size_t count;
} mapper;

static void put_group(mapper *m) {
  size_t i = 0;
  while (i < m->count && sdm_offset_map_put(&m->pass->map, m->hashes[i], m->offsets[i])) i++;
  if (i > 0) m->end = m->offsets[i - 1] + 1;
  m->full = i < m->count;
  m->count = 0;
}

static void add_key(mapper *restrict m, sdm_pass *restrict p, const sdm_record *r) {
  if (r->key_size < 0) p->keyless = true;
  if (r->offset < m->end || r->key_size < 0) return;
  struct sdm_hash128 hash = sdm_hash128(r->key, (size_t)r->key_size);
  sdm_offset_map_prefetch(&p->map, hash);
  m->hashes[m->count] = hash;
  m->offsets[m->count++] = r->offset;
}

/* A loop of its own, so that the iterator stays in registers and unused fields are not computed. */
__attribute__((flatten, noinline)) static void
add_short_keys(mapper *restrict m, sdm_pass *restrict p, sdm_record_iter *restrict it) {
  sdm_record r;
  while (m->count < GROUP - 1 && sdm_short_record_next(it, &r)) add_key(m, p, &r);
}

static int map_batch(mapper *m, const uint8_t *bytes, const sdm_batch *b) {
  sdm_pass *p = m->pass;
  sdm_record_iter it;
  sdm_record r;
  int rc = sdm_record_iter_open(&it, b, bytes, &p->plain);
  while (rc >= 0 && !m->full) {
    add_short_keys(m, p, &it);
    if ((rc = sdm_record_next(&it, &r)) != 1) break;
    add_key(m, p, &r);
    if (m->count == GROUP) put_group(m);
  }
  if (rc == SDM_CORRUPT) p->report->corrupt++;
  if (rc < 0) return sdm_fail_within(rc, "%s: ", p->scan.file->path);
  if (!m->full) put_group(m);
  return 0;
}

/* Maps the batches that start at or before the byte `last`. */
static int map_batches(mapper *m, int64_t last) {
  sdm_pass *p = m->pass;
  sdm_batch b;
  const uint8_t *bytes;
  while (!m->full && p->scan.position <= last) {
    int rc = sdm_pass_next(p, &b, &bytes);
    if (rc != 1) return rc;
    if (sdm_batch_last_offset(&b) < m->end) continue;
    bool counts = !sdm_batch_is(&b, SDM_ATTR_CONTROL) && !sdm_txn_is_aborted(&p->transactions, &b);
    if (counts && (rc = map_batch(m, bytes, &b)) < 0) return rc;
    if (!m->full) m->end = sdm_batch_last_offset(&b) + 1;
  }
  return 0;
}

/* The second half of a segment, mapped on another thread into a map of its own. */
typedef struct half {
  sdm_pass pass;
  mapper mapper;
  sdm_compact_report report;
  int64_t start; /* the position of its first batch */
  bool complete;
} half;

static void *map_second_half(void *argument) {
  half *h = argument;
  if (!sdm_pass_skip_boundary(&h->pass)) return NULL;
  h->start = h->pass.scan.position;
  sdm_offset_map_expect(&h->pass.map, h->pass.scan.digest->next_offset - h->pass.expected);
  h->complete = map_batches(&h->mapper, INT64_MAX) == 0 && !h->mapper.full;
  return NULL;
}

/* The position of a batch near the middle, or 0 if a second thread would not help. Two maps
** have to share the budget. */
static int64_t split_position(const sdm_pass *p) {
  const sdm_digest *d = p->scan.digest;
  bool helps = sdm_pass_may_split(p) && p->map.bytes < p->map.budget / 2;
  return helps && d->count > 1 ? d->entries[d->count / 2].position : 0;
}

static int map_beside(mapper *m, half *h, int64_t middle) {
  sdm_pass *p = m->pass;
  sdm_thread thread;
  if (sdm_thread_start(&thread, map_second_half, h) < 0) return 0;
  int rc = map_batches(m, middle);
  sdm_thread_join(&thread);
  if (rc < 0 || m->full || !h->complete || p->scan.position != h->start) return rc;
  if (!sdm_offset_map_merge(&p->map, &h->pass.map)) return 0;
  p->keyless |= h->pass.keyless;
  p->scan.position = h->pass.scan.position;
  return 1;
}

/* Returns 1 if the whole segment was mapped. If a map ran full or the second half failed, it
** returns 0. One thread then continues from m->end with the whole budget, and reports any error. */
static int map_in_halves(mapper *m, int64_t middle) {
  sdm_pass *p = m->pass;
  size_t budget = p->map.budget;
  half h = {.pass = {.log = p->log, .scanned = p->scanned, .dense = p->dense, .report = &h.report},
            .mapper = {.pass = &h.pass, .end = m->end}};
  if (sdm_offset_map_init(&h.pass.map, budget / 2, p->map.load) < 0) return 0;
  sdm_scanner_start(&h.pass.scan, p->scan.file, middle, p->scan.limit);
  h.pass.scan.digest = p->scan.digest;
  p->map.budget = budget / 2;
  int rc = map_beside(m, &h, middle);
  p->map.budget = budget;
  m->full = false;
  sdm_pass_end(&h.pass);
  return rc;
}

static int map_segment(mapper *m, sdm_segment *s) {
  sdm_pass *p = m->pass;
  int rc = sdm_pass_scan(p, s);
  int64_t middle = rc == 0 ? split_position(p) : 0;
  if (middle > 0 && (rc = map_in_halves(m, middle)) == 0) rc = sdm_pass_scan(p, s);
  if (rc == 0) rc = map_batches(m, INT64_MAX);
  p->report->bytes_read += p->scan.position;
  return rc < 0 ? rc : 0;
}

int sdm_map_keys(sdm_pass *p, int64_t *end) {
  mapper m = {.pass = p, .end = p->from};
  int rc = 0;
  sdm_offset_map_expect(&p->map, p->bound - p->from);
  for (size_t i = 0; rc == 0 && !m.full && i < p->count; i++) {
    int64_t next = sdm_pass_next_base(p, i);
    if (next <= p->from) continue;
    rc = map_segment(&m, p->segments[i]);
    sdm_segment_rest(p->segments[i]);
    if (rc == 0 && !m.full) m.end = next;
  }
  /* Keyless records must be decoded to be counted. */
  if (rc == 0 && !p->keyless) sdm_offset_map_mark(&p->map, p->from, m.end);
  *end = m.end;
  return rc;
}
