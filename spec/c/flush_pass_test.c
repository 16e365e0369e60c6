/* A long pass of timed flushes leaves the background time for its other work. */
#include <time.h>

#include "base/clock.h"
#include "store_fixture.h"

enum { PARTITIONS = 30, SYNC_MS = 20, LIMIT_MS = 60000, CLEARED = 1 };

static const int64_t DUE = T0 + 1000;
static const sdm_record RECORD = {.timestamp = T0, .key_size = -1, .value = "v", .value_size = 1};

static _Atomic(sdm_store *) watched;
static atomic_int syncs, interleaved_rounds;

static void sleep_ms(long ms) { nanosleep(&(struct timespec){.tv_nsec = ms * 1000000}, NULL); }

/* Replaces the C library's. It counts the rounds of compaction that have ended between syncs. */
int fdatasync(int) {
  sdm_store *s = atomic_load(&watched);
  if (!s) return 0;
  bool has_compacted = atomic_exchange(&s->control->compacted_ms, CLEARED) != CLEARED;
  if (atomic_fetch_add(&syncs, 1) > 0 && has_compacted) atomic_fetch_add(&interleaved_rounds, 1);
  sleep_ms(SYNC_MS);
  return 0;
}

static int count_durable(store_fixture *f, int64_t now) {
  int count = 0;
  for (int32_t p = 0; p < PARTITIONS; p++) {
    sdm_log *l;
    must(sdm_topic_log(f->topic, p, now, &l));
    count += atomic_load(&l->control->durable_end) == 1;
  }
  return count;
}

TEST(compaction_continues_during_a_pass_that_syncs_every_partition) {
  sdm_setting backoff = {"log.cleaner.backoff.ms", {.type = SDM_VALUE_INT, .integer = 0}};
  store_fixture f = {0};
  store_open(&f, (sdm_store_options){.background = true, .options = {&backoff, 1}});
  store_set(&f, "partitions", "30");
  for (int32_t p = 0; p < PARTITIONS; p++) {
    must(sdm_topic_append(f.topic, &RECORD, p, 0, T0, &(int64_t){0}, &(int32_t){0}));
  }
  CHECK_INT(count_durable(&f, T0), 0);
  atomic_store(&watched, f.store);
  sdm_store_saw(f.store, DUE);
  int64_t until = sdm_monotonic_ms() + LIMIT_MS;
  while (count_durable(&f, DUE) < PARTITIONS && sdm_monotonic_ms() < until) sleep_ms(SYNC_MS);
  atomic_store(&watched, NULL);
  CHECK_INT(count_durable(&f, DUE), PARTITIONS);
  CHECK(atomic_load(&interleaved_rounds) >= 3);
  store_remove(&f);
}
