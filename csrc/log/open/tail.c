#include "log/open/tail.h"

#include "segment/scanner.h"
#include "segment/seek.h"

static int last_time_entry(sdm_segment *s, sdm_end *e) {
  sdm_file *f;
  sdm_file_info info = {0};
  uint8_t bytes[SDM_TIMEINDEX_ENTRY];
  sdm_timeindex_entry t;
  size_t got;
  int rc = sdm_segment_file(s, SDM_FILE_TIMEINDEX, &f);
  if (rc == 0) rc = s->fs->info(f, &info);
  if (rc < 0) return rc;
  e->timeindex_entries = info.size / SDM_TIMEINDEX_ENTRY;
  e->max_timestamp = e->indexed_timestamp = -1;
  e->max_timestamp_offset = s->base_offset;
  if (e->timeindex_entries == 0) return 0;
  rc = s->fs->read(f, bytes, sizeof bytes, info.size - SDM_TIMEINDEX_ENTRY, &got);
  if (rc < 0 || got < sizeof bytes) return rc;
  sdm_timeindex_decode(bytes, s->base_offset, &t);
  e->max_timestamp = e->indexed_timestamp = t.timestamp;
  e->max_timestamp_offset = t.offset;
  return 0;
}

int sdm_tail_verify(sdm_segment *s, int64_t position, int64_t next_offset, sdm_end *e) {
  sdm_scanner scan = {0};
  sdm_batch b;
  const uint8_t *bytes;
  int64_t next = s->base_offset;
  int rc = last_time_entry(s, e);
  if (rc == 0) rc = sdm_seek_near(s, &scan, INT64_MAX, position);
  if (rc < 0) return rc;
  e->bytes_since_index = position - scan.position;
  bool whole = true, known = scan.position == 0; /* where the first batch begins */
  while ((rc = sdm_scan_batch(&scan, &b, &bytes)) == 1) {
    /* A gap may be a flipped base offset, which only a full scan can tell. */
    whole = whole && (!known || b.base_offset == next);
    known = true;
    next = sdm_batch_last_offset(&b) + 1;
    if (b.max_timestamp <= e->max_timestamp) continue;
    e->max_timestamp = b.max_timestamp;
    e->max_timestamp_offset = next - 1;
  }
  bool reached = rc == 0 && whole && !scan.torn && scan.position == position && next == next_offset;
  sdm_scanner_free(&scan);
  return rc == SDM_IO || rc == SDM_NO_MEMORY ? rc : reached;
}
