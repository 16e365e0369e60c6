/* Two threads compact a large segment to the same bytes as one thread. */
#include "base/mem.h"
#include "store/upkeep.h"
#include "store_fixture.h"

enum { BATCHES = 900, PER_BATCH = 20, KEYS = 100000, DAY_MS = 86400000 };

static int (*real_read)(sdm_file *f, void *bytes, size_t size, int64_t position, size_t *got);
static pthread_t caller;
static atomic_llong other_reads, failing_read;

static int watched_read(sdm_file *f, void *bytes, size_t size, int64_t position, size_t *got) {
  bool fails = !pthread_equal(pthread_self(), caller) && ++other_reads == failing_read;
  return fails ? sdm_fail(SDM_IO, "injected") : real_read(f, bytes, size, position, got);
}

static void fill(store_fixture *f) {
  static const char value[1100];
  test_random random = {1};
  uint64_t keys[PER_BATCH];
  sdm_record records[PER_BATCH];
  store_open(f, (sdm_store_options){0});
  store_set(f, "cleanup.policy", "compact");
  for (int batch = 0; batch < BATCHES; batch++) {
    for (int i = 0; i < PER_BATCH; i++) {
      keys[i] = test_random_below(&random, KEYS);
      /* The last tombstone, which sets the purge floor, lies in a slice of the second thread. */
      bool tombstone = batch < BATCHES / 3 && test_random_below(&random, 50) == 0;
      records[i] = (sdm_record){.timestamp = T0, .key = &keys[i], .key_size = sizeof *keys};
      records[i].value = tombstone ? NULL : value;
      records[i].value_size = tombstone ? -1 : (int32_t)sizeof value;
    }
    must(sdm_topic_append_batch(f->topic, records, PER_BATCH, 0, SDM_CODEC_NONE, 0, T0,
                                &(int64_t){0}, &(int64_t){0}, &(int32_t){0}));
  }
  must(sdm_log_roll(f->log, T0, &(int64_t){0}));
}

typedef struct outcome {
  sdm_compact_report report;
  int64_t purge_floor;
  char *bytes;
  size_t size;
} outcome;

static outcome compact(store_fixture *f, bool two_threads, int64_t now) {
  outcome o = {0};
  sdm_clean_options options = sdm_store_clean_options(f->store, true);
  options.two_threads = two_threads;
  must(sdm_clean(f->log, &f->topic->config, &options, now, &o.report));
  o.purge_floor = f->log->control->purge_floor;
  char *path = sdm_segment_path(f->log->dir, 0, SDM_FILE_LOG, "");
  must(sdm_fs_read_all(f->log->fs, path, SIZE_MAX / 2, &o.bytes, &o.size));
  sdm_free(path);
  return o;
}

/* Returns the number of tombstones removed. */
static int64_t compare(store_fixture *one, store_fixture *two, int64_t now) {
  outcome a = compact(one, false, now), b = compact(two, true, now);
  CHECK(a.size == b.size && memcmp(a.bytes, b.bytes, a.size) == 0);
  CHECK_INT(b.purge_floor, a.purge_floor);
  CHECK_INT(b.report.records_read, a.report.records_read);
  CHECK_INT(b.report.records_written, a.report.records_written);
  CHECK_INT(b.report.tombstones_removed, a.report.tombstones_removed);
  CHECK_INT(b.report.bytes_written, a.report.bytes_written);
  CHECK_INT(b.report.corrupt, 0);
  sdm_free(a.bytes);
  sdm_free(b.bytes);
  return b.report.tombstones_removed;
}

/* Most keys are distinct, so the segment is still large when its tombstones expire. */
static void compact_then_purge(int64_t failing_purge_read) {
  store_fixture one = {0}, two = {0};
  fill(&one);
  fill(&two);
  caller = pthread_self();
  real_read = two.log->fs->read;
  two.log->fs->read = watched_read;
  failing_read = 0;
  CHECK_INT(compare(&one, &two, T0), 0);
  other_reads = 0;
  failing_read = failing_purge_read;
  CHECK(compare(&one, &two, T0 + DAY_MS) > 0);
  CHECK(other_reads >= failing_purge_read && other_reads > 0);
  store_remove(&one);
  store_remove(&two);
}

TEST(two_threads_write_the_same_segment_as_one) { compact_then_purge(0); }

TEST(the_first_thread_takes_over_a_slice_that_the_second_cannot_read) {
  compact_then_purge(1);
  compact_then_purge(20);
}
