/* With background work, an append neither syncs nor waits for another thread's sync. */
#include "cleaner/retention.h"
#include "log/open/open.h"
#include "log/state.h"
#include "log/write/deferred.h"
#include "log_fixture.h"
#include "test.h"

#define FIRST_DIGEST "00000000000000000000.digest"

static sdm_fs real;
static _Thread_local int syncs, reads, lookups;
static sdm_log *watched;
static int locked_syncs;

static void note_sync(void) {
  syncs++;
  if (watched && watched->control->lock.word != 0) locked_syncs++;
}

static int counting_sync(sdm_file *f) {
  note_sync();
  return real.sync(f);
}

static int counting_sync_dir(sdm_fs *fs, const char *path, bool *lost) {
  note_sync();
  return real.sync_dir(fs, path, lost);
}

static int counting_read(sdm_file *f, void *bytes, size_t size, int64_t position, size_t *got) {
  reads++;
  return real.read(f, bytes, size, position, got);
}

static int counting_path_info(sdm_fs *fs, const char *path, sdm_file_info *out) {
  lookups++;
  return real.path_info(fs, path, out);
}

/* ext4 would write a truncated segment back when a roll closes it. */
static int checking_open(sdm_fs *fs, const char *path, int flags, sdm_file **out) {
  CHECK(!(flags & SDM_OPEN_FRESH) || strcmp(path + strlen(path) - 4, ".log") != 0);
  return real.open(fs, path, flags, out);
}

/* Without `thread`, deferred work stays undone, as if the process had crashed first. */
static void begin(fixture *f, bool thread) {
  fixture_begin(f);
  real = f->fs;
  f->fs.open = checking_open;
  f->fs.sync = counting_sync;
  f->fs.sync_dir = counting_sync_dir;
  f->fs.read = counting_read;
  f->fs.path_info = counting_path_info;
  f->cfg.preallocate = true;
  f->cfg.segment_bytes = 200000;
  fixture_open(f);
  sdm_deferred_enable(&f->env);
  f->env.deferred.stop = !thread;
  CHECK_INT(fixture_add(f, 0), 0);
  syncs = reads = 0;
}

static void roll(fixture *f) { CHECK_INT(sdm_log_roll(f->log, f->now, &(int64_t){0}), 0); }

static void add_segment(fixture *f) {
  CHECK_INT(fixture_add(f, 1), 0);
  roll(f);
}

TEST(appends_roll_and_reserve_without_a_sync_or_a_scan) {
  fixture f;
  begin(&f, true);
  for (uint32_t i = 0; i < 700; i++) {
    CHECK_INT(fixture_put_batch(&f, i, 100, 1, f.now), 0);
    for (int k = 0; k < 30000 && sdm_log_reservation_is_low(f.log); k++) sdm_sleep(0.001);
    if (!CHECK(!sdm_log_reservation_is_low(f.log))) break;
  }
  sdm_deferred_stop(&f.env);
  CHECK_INT(syncs, 0);
  CHECK(f.log->count > 3 && (size_t)reads < f.log->count);
  for (size_t i = 0; i + 1 < f.log->count; i++)
    CHECK(sdm_segment_file_size(f.log->segments[i], SDM_FILE_DIGEST) > 0);
  int64_t reserved = f.log->control->reserved_end;
  fixture_power_loss(&f);
  fixture_open(&f);
  CHECK_INT(f.log->control->log_end, reserved);
  CHECK(fixture_check_from(&f, f.log, 0));
  fixture_end(&f);
}

TEST(a_clean_shutdown_writes_the_digests_that_are_still_due) {
  fixture f;
  begin(&f, false);
  CHECK_INT(fixture_put_batch(&f, 1, 100, 1000, f.now), 0);
  roll(&f);
  CHECK_INT(fixture_size(&f, FIRST_DIGEST), -1);
  CHECK(fixture_close(&f));
  CHECK(fixture_size(&f, FIRST_DIGEST) > 0);
  fixture_end(&f);
}

TEST(a_late_digest_does_not_vouch_for_a_truncated_segment) {
  fixture f;
  sdm_log *other;
  begin(&f, false);
  CHECK_INT(fixture_put_batch(&f, 1, 100, 1000, f.now), 0);
  int64_t size = sdm_control_end(f.log->control)->position;
  add_segment(&f);
  fixture_truncate(&f, "00000000000000000000.log", size);
  CHECK_INT(sdm_log_open(&f.env, FIXTURE_TOPIC, 0, &f.cfg, f.now, &other), 0);
  CHECK_INT(sdm_log_finish_segment(other), 1);
  CHECK_INT(sdm_log_finish_segment(other), 0);
  CHECK_INT(fixture_size(&f, FIRST_DIGEST), -1);
  sdm_log_unref(other);
  fixture_end(&f);
}

TEST(padding_that_a_power_failure_brings_back_is_not_corruption) {
  static const char name[] = "00000000000000000001.log";
  for (int64_t padding = 5; padding <= 5000; padding *= 1000) {
    fixture f;
    begin(&f, false);
    roll(&f);
    add_segment(&f);
    CHECK_INT(fixture_add(&f, 2), 0);
    int64_t size = fixture_size(&f, name);
    fixture_truncate(&f, name, size + padding);
    CHECK(fixture_check_all(&f));
    CHECK(fixture_close(&f));
    fixture_power_loss(&f);
    fixture_open(&f);
    CHECK_INT(fixture_size(&f, name), size);
    CHECK_INT(f.log->control->corrupt_batches + f.log->control->truncated_bytes, 0);
    CHECK(fixture_check_all(&f));
    fixture_end(&f);
  }
}

TEST(a_roll_durably_removes_what_a_crashed_writer_left) {
  fixture f;
  begin(&f, false);
  roll(&f);
  CHECK_INT(fixture_put_batch(&f, 1, 1, 1, f.now), 0);
  fixture_write(&f, "00000000000000000001.log", "x", 1,
                sdm_control_end(f.log->control)->position + 7);
  roll(&f);
  CHECK_INT(syncs, 1);
  fixture_end(&f);
}

TEST(maintenance_never_syncs_under_the_append_lock) {
  fixture f;
  begin(&f, false);
  for (int i = 0; i < 3; i++) add_segment(&f);
  watched = f.log;
  fixture_swap(&f, 0, fixture_base(&f, 2));
  CHECK_INT(sdm_log_raise_floor(f.log, 1), 0);
  CHECK_INT(sdm_log_delete_records(f.log, 1, f.now, &(int64_t){0}), 0);
  watched = NULL;
  CHECK(syncs > 5);
  CHECK_INT(locked_syncs, 0);
  fixture_end(&f);
}

/* Replacing a file frees the old one and writes the new one back, which takes as long as a sync. */
static int checking_rename(sdm_fs *fs, const char *from, const char *to) {
  if (watched->control->lock.word != 0)
    CHECK_INT(real.path_info(fs, to, &(sdm_file_info){0}), SDM_NOT_FOUND);
  return real.rename(fs, from, to);
}

TEST(retention_replaces_no_file_under_the_append_lock) {
  fixture f;
  sdm_retain_report report = {0};
  begin(&f, false);
  for (int i = 0; i < 3; i++) add_segment(&f);
  fixture_swap(&f, 0, fixture_base(&f, 2));
  CHECK(fixture_size(&f, "00000000000000000000.log.deleted") > 0);
  watched = f.log;
  f.fs.rename = checking_rename;
  f.cfg.retention_bytes = 0;
  CHECK_INT(sdm_retain(f.log, &f.cfg, f.now, &report), 0);
  CHECK_INT(report.segments, 2);
  f.fs.rename = real.rename;
  watched = NULL;
  fixture_end(&f);
}

TEST(another_process_looks_only_at_the_segments_that_changed) {
  fixture f;
  sdm_log *other;
  begin(&f, false);
  CHECK_INT(sdm_log_open(&f.env, FIXTURE_TOPIC, 0, &f.cfg, f.now, &other), 0);
  for (int i = 0; i < SDM_EDITS + 5; i++) add_segment(&f);
  CHECK(fixture_check_from(&f, other, 0));
  fixture_swap(&f, 5, 8);
  add_segment(&f);
  fixture_swap(&f, 4, 9);
  fixture_retire(&f, 3);
  lookups = 0;
  CHECK_INT(sdm_log_lock(other), 0);
  CHECK_INT(sdm_log_sync_locked(other), 0);
  sdm_log_unlock(other);
  CHECK_INT(lookups, 3);
  CHECK_INT(other->count, f.log->count);
  CHECK(fixture_check_from(&f, other, 3));
  sdm_log_unref(other);
  fixture_end(&f);
}

TEST(another_process_arrives_at_the_same_list_after_any_edits) {
  fixture f;
  sdm_log *other;
  uint32_t seed = 1;
  begin(&f, false);
  CHECK_INT(sdm_log_open(&f.env, FIXTURE_TOPIC, 0, &f.cfg, f.now, &other), 0);
  for (int step = 0; step < 400; step++) {
    seed = seed * 1103515245 + 12345;
    uint32_t choice = seed >> 16;
    size_t count = f.log->count, first = count > 3 ? choice / 32 % (count - 2) : 0;
    sdm_segment **list = f.log->segments;
    if (count < 4 || choice % 8 < 4)
      add_segment(&f);
    else if (choice % 8 == 4)
      fixture_retire(&f, list[1]->base_offset);
    else
      fixture_swap(&f, list[first]->base_offset, list[first + 1 + choice % 2]->base_offset);
    if (choice / 8 % 4 != 0) continue;
    CHECK_INT(sdm_log_lock(other), 0);
    CHECK_INT(sdm_log_sync_locked(other), 0);
    sdm_log_unlock(other);
    if (!CHECK(other->count == f.log->count)) break;
    CHECK(other->active == other->segments[other->count - 1]);
    for (size_t i = 0; i < other->count; i++) {
      const sdm_segment *mine = other->segments[i], *theirs = f.log->segments[i];
      CHECK(mine->listed && mine->base_offset == theirs->base_offset);
      CHECK(mine->inode == theirs->inode);
    }
  }
  sdm_log_unref(other);
  fixture_end(&f);
}

TEST(a_corrupt_edit_leaves_the_list_alone) {
  fixture f;
  begin(&f, false);
  for (int i = 0; i < 5; i++) add_segment(&f);
  CHECK_INT(sdm_log_lock(f.log), 0);
  sdm_control_note_edit(f.log->control, &(sdm_edit){.from = 4, .to = INT64_MIN, .added = -1});
  CHECK_INT(sdm_log_sync_locked(f.log), 0);
  sdm_log_unlock(f.log);
  CHECK_INT(f.log->count, 5 + 1);
  CHECK(fixture_check_from(&f, f.log, 0));
  fixture_end(&f);
}
