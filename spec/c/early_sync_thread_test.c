/* topic:compact syncs its output on a second thread, and must not lose that thread's error. */
#include "store_fixture.h"

enum { RECORDS = 3000 };

static int (*real_sync)(sdm_file *f);
static pthread_t caller;
static atomic_int failures_left;

static int failing_sync(sdm_file *f) {
  bool fails = !pthread_equal(pthread_self(), caller) && failures_left-- > 0;
  return fails ? sdm_fail(SDM_IO, "injected") : real_sync(f);
}

static int64_t count_records(store_fixture *f) {
  sdm_reader *reader;
  sdm_record record;
  int64_t count = 0;
  must(sdm_reader_open(f->log, 0, SDM_TO_END, 0, &reader));
  while (sdm_reader_next(reader, &record) == 1) count++;
  sdm_reader_close(reader);
  return count;
}

TEST(a_failed_early_sync_fails_the_compaction_and_keeps_the_log) {
  static const char value[1000];
  store_fixture f = {0};
  sdm_compact_report report;
  store_open(&f, (sdm_store_options){0});
  store_set(&f, "cleanup.policy", "compact");
  for (int32_t i = 0; i < RECORDS; i++) {
    int32_t key = i % (RECORDS - 1);
    sdm_record r = {.timestamp = T0, .key = &key, .key_size = sizeof key, .value = value};
    r.value_size = sizeof value;
    must(store_append(&f, &r, T0));
  }
  must(sdm_log_roll(f.log, T0, &(int64_t){0}));
  caller = pthread_self();
  real_sync = f.log->fs->sync;
  f.log->fs->sync = failing_sync;
  failures_left = 1;
  CHECK_INT(sdm_topic_compact(f.topic, true, T0, &report), SDM_IO);
  CHECK(strstr(sdm_errmsg(), "injected"));
  CHECK_INT(count_records(&f), RECORDS);
  CHECK_INT(sdm_topic_compact(f.topic, true, T0, &report), 0);
  CHECK_INT(count_records(&f), RECORDS - 1);
  store_remove(&f);
}
