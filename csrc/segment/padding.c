#include "segment/padding.h"

#include <string.h>

#include "segment/seek.h"
#include "segment/segment_digest.h"

int sdm_padding_drop(sdm_segment *s, int64_t position) {
  uint8_t found[SDM_BATCH_HEADER], zeros[SDM_BATCH_HEADER] = {0};
  size_t got = 0;
  sdm_file *f;
  int rc = sdm_segment_file(s, SDM_FILE_LOG, &f);
  if (rc == 0) rc = s->fs->read(f, found, sizeof found, position, &got);
  if (rc < 0 || got == 0 || memcmp(found, zeros, got) != 0) return rc;
  rc = s->fs->truncate(f, position);
  return rc < 0 ? rc : 1;
}

int sdm_padding_recover(sdm_segment *s, int64_t next_base) {
  sdm_scanner scan = {0};
  sdm_batch b;
  const uint8_t *bytes;
  int rc = sdm_seek_near(s, &scan, next_base - 1, s->size);
  while (rc >= 0 && (rc = sdm_scan_batch(&scan, &b, &bytes)) == 1) {
    if (sdm_batch_last_offset(&b) == next_base - 1) break;
  }
  if (rc == 1) rc = sdm_scan_zeros_follow(&scan);
  sdm_scanner_free(&scan);
  if (rc == 1) rc = sdm_segment_truncate(s, scan.position);
  return rc == SDM_CORRUPT || rc == SDM_UNSUPPORTED ? 0 : rc;
}

int64_t sdm_padding_size(sdm_segment *s, int64_t position, int64_t written) {
  sdm_scanner scan = {0};
  sdm_batch b;
  if (written >= s->size || sdm_segment_scan_plain(s, &scan, position, s->size) < 0) return 0;
  int64_t rest = sdm_scan_rest(&scan), end = position + rest;
  /* A batch usually ends in a zero of its own, and so may a partial write. */
  if (rest > 0 && sdm_scan_header(&scan, &b) == 1 && scan.position > end) end = scan.position;
  sdm_scanner_free(&scan);
  if (rest < 0 || (rest > 0 && s->size - end < SDM_BATCH_HEADER)) return 0;
  return s->size - (end > written ? end : written);
}
