#include "inspect/files.h"

#include "base/mem.h"
#include "catalog/store.h"
#include "format/batch_records.h"
#include "segment/scanner.h"

int sdm_store_list(sdm_store *s, const char *directory, sdm_names *out) {
  int rc = sdm_store_check(s);
  if (rc < 0) return rc;
  char *path = sdm_format("%s%s%s", s->env.root, *directory ? "/" : "", directory);
  rc = path ? s->env.fs->list(s->env.fs, path, out) : sdm_no_memory();
  sdm_free(path);
  return rc;
}

int sdm_store_file_info(sdm_store *s, const char *path, sdm_file_info *out) {
  int rc = sdm_store_check(s);
  return rc < 0 ? rc : sdm_fs_info_in(s->env.fs, s->env.root, path, out);
}

struct sdm_file_scan {
  sdm_store *store; /* keeps the file system table alive */
  sdm_file *file;
  sdm_scanner scanner;
  sdm_batch batch;
  const uint8_t *unopened; /* the batch, until its first record is read */
  sdm_record_iter records;
  sdm_buf plain;
};

int sdm_file_scan_open(sdm_store *s, const char *path, sdm_file_scan **out) {
  sdm_file_info info;
  sdm_file_scan *scan = sdm_calloc(1, sizeof *scan);
  if (!scan) return sdm_no_memory();
  scan->store = sdm_store_ref(s);
  int rc = sdm_store_check(s);
  if (rc == 0) rc = sdm_fs_open_in(s->env.fs, s->env.root, path, SDM_OPEN_READ, &scan->file);
  if (rc == 0) rc = s->env.fs->info(scan->file, &info);
  if (rc != 0) {
    sdm_file_scan_close(scan);
    return rc;
  }
  sdm_scanner_start(&scan->scanner, scan->file, 0, info.size);
  *out = scan;
  return 0;
}

void sdm_file_scan_close(sdm_file_scan *scan) {
  if (!scan) return;
  sdm_scanner_free(&scan->scanner);
  sdm_buf_free(&scan->plain);
  if (scan->file) scan->file->fs->close(scan->file);
  sdm_store_unref(scan->store);
  sdm_free(scan);
}

int sdm_file_scan_batch(sdm_file_scan *scan, sdm_batch *out, int64_t *position) {
  sdm_failure why = {0};
  *position = scan->scanner.position;
  int rc = sdm_scan_batch(&scan->scanner, &scan->batch, &scan->unopened);
  *out = scan->batch;
  if (rc >= 0) return rc;
  sdm_failure_note(&why, rc);
  return sdm_scan_padding(&scan->scanner) == 1 ? 0 : sdm_failure_tell(&why);
}

int sdm_file_scan_record(sdm_file_scan *scan, sdm_record *out) {
  if (scan->unopened) {
    int rc = sdm_record_iter_open(&scan->records, &scan->batch, scan->unopened, &scan->plain);
    if (rc < 0) return rc;
    scan->unopened = NULL;
  }
  return sdm_record_next(&scan->records, out);
}
