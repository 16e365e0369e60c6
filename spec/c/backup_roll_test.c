/* Rolls the log between a backup's listing of the segments and its reading of the log end. */
#include <sys/stat.h>

#include "log/admin/backup.h"
#include "log_fixture.h"
#include "test.h"

static fixture source;
static int (*real_sync)(sdm_file *);

static int roll_then_sync(sdm_file *file) {
  source.fs.sync = real_sync;
  CHECK_INT(sdm_log_roll(source.log, source.now, &(int64_t){0}), 0);
  return real_sync(file);
}

TEST(a_backup_starts_again_if_the_log_rolls_during_its_flush) {
  fixture copy;
  sdm_backed_up result;
  fixture_begin(&copy);
  mkdir(copy.dir, 0700);
  fixture_begin(&source);
  fixture_open(&source);
  fixture_add(&source, 1);
  real_sync = source.fs.sync;
  source.fs.sync = roll_then_sync;

  CHECK_INT(sdm_backup_log(source.log, &copy.fs, copy.dir, source.now, &result), 0);
  CHECK_INT(fixture_size(&copy, "00000000000000000001.log"), 0);
  if (fixture_open(&copy)) CHECK(fixture_check_from(&source, copy.log, 0));
  fixture_end(&source);
  fixture_end(&copy);
}
