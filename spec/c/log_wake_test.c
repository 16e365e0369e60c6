/* The order of the steps that wake readers. Real processes meet this race only by chance. */
#include "log_fixture.h"

#include "test.h"

static sdm_log *awaited_again;
static int wakes;

void __wrap_sdm_futex_wake_all(uint32_t *word);

void __wrap_sdm_futex_wake_all(uint32_t *word) {
  (void)word;
  wakes++;
  if (awaited_again) atomic_fetch_or(&awaited_again->control->awaited, SDM_AWAITED_READER);
}

TEST(a_reader_that_waits_again_at_once_is_woken_by_the_next_append) {
  fixture f;
  fixture_begin(&f);
  fixture_open(&f);
  atomic_fetch_or(&f.log->control->awaited, SDM_AWAITED_READER);
  wakes = 0;
  awaited_again = f.log;
  fixture_add(&f, 1);
  awaited_again = NULL;
  fixture_add(&f, 2);
  CHECK_INT(wakes, 2);
  fixture_add(&f, 3); /* No reader waits any more. */
  CHECK_INT(wakes, 2);
  fixture_end(&f);
}
