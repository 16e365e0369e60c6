#include "segment/swap_note.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/xxh.h"
#include "segment/scanner.h"
#include "segment/segment.h"

enum { NOTE_MAX = 128 };

int sdm_swap_note(sdm_fs *fs, const char *dir, int64_t from, int64_t to) {
  char text[NOTE_MAX];
  int n =
      snprintf(text, sizeof text, "sediment-swap 1\n%lld %lld\n", (long long)from, (long long)to);
  n += snprintf(text + n, sizeof text - (size_t)n, "checksum %016llx\n",
                (unsigned long long)sdm_hash64(text, (size_t)n));
  return sdm_fs_replace(fs, dir, SDM_SWAP_NAME, text, (size_t)n);
}

bool sdm_swap_read(sdm_fs *fs, const char *dir, int64_t *from, int64_t *to) {
  char *path = sdm_format("%s/%s", dir, SDM_SWAP_NAME), *text = NULL;
  size_t size;
  long long low, high;
  unsigned long long sum;
  bool ok = false;
  if (path && sdm_fs_read_all(fs, path, NOTE_MAX, &text, &size) == 0) {
    const char *end = strstr(text, "checksum ");
    ok = end && sscanf(text, "sediment-swap 1\n%lld %lld\nchecksum %llx", &low, &high, &sum) == 3 &&
         sum == sdm_hash64(text, (size_t)(end - text)) && low >= 0 && high > low;
  }
  if (ok) {
    *from = low;
    *to = high;
  }
  sdm_free(text);
  sdm_free(path);
  return ok;
}

/* ---- an unfinished one ---- */

static int next_offset_of(sdm_fs *fs, const char *dir, int64_t base, int64_t *next) {
  sdm_file *f = NULL;
  sdm_file_info info;
  sdm_scanner scan = {0};
  sdm_batch b;
  int rc = sdm_segment_path_open(fs, dir, base, SDM_FILE_LOG, ".swap", SDM_OPEN_READ, &f);
  if (rc < 0) return rc;
  rc = fs->info(f, &info);
  if (rc == 0) {
    sdm_scanner_start(&scan, f, 0, info.size);
    while ((rc = sdm_scan_header(&scan, &b)) == 1) {
      if (sdm_batch_last_offset(&b) >= *next) *next = sdm_batch_last_offset(&b) + 1;
    }
  }
  sdm_scanner_free(&scan);
  fs->close(f);
  return rc == SDM_CORRUPT ? 0 : rc;
}

static int64_t lowest_cleaned(const sdm_names *names) {
  int64_t base;
  sdm_file_kind kind;
  for (size_t i = 0; i < names->count; i++) { /* sorted, and the digits lead */
    if (sdm_segment_name_has_suffix(names->items[i], ".cleaned", &base, &kind)) return base;
  }
  return INT64_MAX;
}

int sdm_swap_pending(sdm_fs *fs, const char *dir, const sdm_names *names, int64_t *from,
                     int64_t *to) {
  int64_t lowest = -1, end = 0, cleaned = lowest_cleaned(names), noted_from, noted_to;
  int rc = 0;
  for (size_t i = 0; rc == 0 && i < names->count; i++) {
    int64_t base;
    sdm_file_kind kind;
    if (!sdm_segment_name_has_suffix(names->items[i], ".swap", &base, &kind) ||
        kind != SDM_FILE_LOG || base >= cleaned)
      continue;
    if (lowest < 0) lowest = base;
    if (end < base + 1) end = base + 1;
    rc = next_offset_of(fs, dir, base, &end);
  }
  if (rc == 0 && lowest >= 0 && sdm_swap_read(fs, dir, &noted_from, &noted_to) &&
      noted_from == lowest && noted_to > end)
    end = noted_to;
  *from = lowest < 0 ? 0 : lowest;
  *to = lowest < 0 ? 0 : end;
  return rc;
}
