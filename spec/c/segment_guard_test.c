/* Checks on segment files that only rare races and faults exercise. */
#include "base/bytes.h"
#include "base/mem.h"
#include "base/xxh.h"
#include "cleaner/retention.h"
#include "format/digest.h"
#include "log_fixture.h"
#include "test.h"

#define FIRST "00000000000000000000"

static void begin_with_closed_segment(fixture *f) {
  fixture_begin(f);
  fixture_open(f);
  fixture_add(f, 1);
  CHECK_INT(sdm_log_roll(f->log, f->now, &(int64_t){0}), 0);
}

TEST(a_file_that_replaced_the_listed_segment_is_not_opened_in_its_place) {
  fixture f;
  sdm_file *file;
  begin_with_closed_segment(&f);
  sdm_segment_close_files(f.log->segments[0]);
  fixture_write(&f, "other", "other", 5, -1);
  fixture_rename(&f, "other", FIRST ".log");
  CHECK_INT(sdm_segment_file(f.log->segments[0], SDM_FILE_LOG, &file), SDM_NOT_FOUND);
  fixture_end(&f);
}

TEST(an_index_entry_with_a_negative_position_is_ignored) {
  fixture f;
  uint8_t bytes[SDM_INDEX_ENTRY];
  sdm_index_entry found;
  begin_with_closed_segment(&f);
  for (int64_t position = -1; position <= 0; position++) {
    sdm_index_encode(bytes, &(sdm_index_entry){0, position}, 0);
    fixture_write(&f, FIRST ".index", bytes, sizeof bytes, 0);
    CHECK_INT(sdm_segment_lookup(f.log->segments[0], 0, 100, &found), position == 0);
  }
  fixture_end(&f);
}

TEST(a_digest_with_a_valid_checksum_and_a_wrong_entry_count_is_corrupt) {
  enum { AT_COUNT = 12, CHECKSUM = 8 };
  sdm_buf b = SDM_BUF_INIT;
  CHECK_INT(sdm_digest_encode(&(sdm_digest_builder){0}, 1, &b), 0);
  sdm_put32(b.data + AT_COUNT, 1);
  sdm_put64(b.data + b.size - CHECKSUM, sdm_hash64(b.data, b.size - CHECKSUM));
  CHECK_INT(sdm_digest_decode(&(sdm_digest){0}, b.data, b.size), SDM_CORRUPT);
  sdm_buf_free(&b);
}

static void *fail_one_allocation(void *context, void *old, size_t size) {
  int *countdown = context;
  if (size > 0) return (*countdown)-- == 0 ? NULL : realloc(old, size);
  free(old);
  return NULL;
}

TEST(a_failed_roll_leaves_no_empty_segment) {
  for (int nth = 0, countdown = -1; countdown < 0; nth++) {
    fixture f;
    fixture_begin(&f);
    fixture_open(&f);
    fixture_add(&f, 1);
    f.log->capacity = f.log->count; /* so that listing the new segment allocates too */
    countdown = nth;
    sdm_set_allocator(fail_one_allocation, &countdown);
    int rc = sdm_log_roll(f.log, f.now, &(int64_t){0});
    sdm_set_allocator(NULL, NULL);
    CHECK_INT(fixture_size(&f, "00000000000000000001.log"), rc < 0 ? -1 : 0);
    fixture_end(&f);
  }
}

static fixture retained;
static bool rename_synced_first;

static int observe_sync(sdm_fs *fs, const char *path, bool *lost) {
  (void)fs, (void)lost;
  if (strcmp(path, retained.dir) == 0 && fixture_size(&retained, FIRST ".log") < 0 &&
      sdm_log_start(retained.log) == 0)
    rename_synced_first = true;
  return 0;
}

/* With no checkpoint, only the file names keep the records deleted after a power failure. */
TEST(retention_on_a_full_disk_syncs_its_renames_before_it_moves_the_log_start) {
  fixture *f = &retained;
  begin_with_closed_segment(f);
  f->fs.sync_dir = observe_sync;
  f->cfg.retention_bytes = 0;
  fixture_faults = (struct fixture_faults){.write_code = SDM_DISK_FULL, .only = "checkpoint"};
  CHECK_INT(sdm_retain(f->log, &f->cfg, f->now, &(sdm_retain_report){0}), 0);
  CHECK_INT(sdm_log_start(f->log), 1);
  CHECK(rename_synced_first);
  fixture_end(f);
}
