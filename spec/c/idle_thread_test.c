/* Background work skips idle partitions, but misses none of their deadlines or changes. */
#include <sched.h>

#include "base/clock.h"
#include "store_fixture.h"

enum { LIMIT_MS = 20000, HOUR_MS = 3600000 };

static const sdm_record RECORD = {
    .timestamp = T0, .key = "k", .key_size = 1, .value = "v", .value_size = 1};

#define EVENTUALLY(condition)                                                                      \
  do {                                                                                             \
    int64_t until = sdm_monotonic_ms() + LIMIT_MS;                                                 \
    while (!(condition) && sdm_monotonic_ms() < until) sched_yield();                              \
    CHECK(condition);                                                                              \
  } while (0)

static sdm_setting number(const char *name, int64_t value) {
  return (sdm_setting){name, {.type = SDM_VALUE_INT, .integer = value}};
}

/* Sets the store's clock, and waits until a whole tick has run with that time. */
static void tick_at(store_fixture *f, int64_t now) {
  _Atomic int64_t *finished = &f->store->control->compacted_ms;
  sdm_store_saw(f->store, now);
  for (int i = 0; i < 3; i++) {
    *finished = 1;
    EVENTUALLY(*finished == now);
  }
}

/* The periodic retention check never comes, so only a deadline or a change causes a visit. */
static void begin(store_fixture *f, const char *name, const char *value) {
  sdm_setting options[] = {number("linger.ms", 1), number("log.cleaner.backoff.ms", 1),
                           number("log.initial.task.delay.ms", HOUR_MS),
                           number("log.retention.check.interval.ms", HOUR_MS),
                           number("log.flush.scheduler.interval.ms", 1)};
  *f = (store_fixture){0};
  store_open(f, (sdm_store_options){.background = true, .options = {options, 5}});
  store_set(f, "cleanup.policy", "compact,delete");
  store_set(f, name, value);
  must(store_append(f, &RECORD, T0));
  tick_at(f, T0 + 10);
}

static int64_t active_base(store_fixture *f) {
  sdm_end end;
  must(sdm_log_read_end(f->log, &end, NULL));
  return end.active_base;
}

static bool has_retired_segment(store_fixture *f) {
  const char *name = "00000000000000000000.log.deleted";
  return sdm_fs_info_in(f->log->fs, f->log->dir, name, &(sdm_file_info){0}) == 0;
}

TEST(an_idle_partition_is_not_visited_until_it_changes) {
  store_fixture f;
  begin(&f, "retention.ms", "1d");
  tick_at(&f, T0 + 20);
  CHECK(f.log->control->counters.maintained_ms <= T0 + 10);
  must(store_append(&f, &RECORD, T0 + 30));
  tick_at(&f, T0 + 30);
  CHECK_INT(f.log->control->counters.maintained_ms, T0 + 30);
  store_remove(&f);
}

TEST(an_idle_partition_expires_and_its_files_are_unlinked_on_time) {
  store_fixture f;
  begin(&f, "retention.ms", "1000");
  tick_at(&f, T0 + 1000);
  CHECK_INT(sdm_log_start(f.log), 0);
  tick_at(&f, T0 + 1001);
  CHECK_INT(sdm_log_start(f.log), 1);
  CHECK(has_retired_segment(&f));
  tick_at(&f, T0 + 1001 + 59999);
  CHECK(has_retired_segment(&f));
  CHECK_INT(f.log->control->counters.maintained_ms, T0 + 1001);
  tick_at(&f, T0 + 1001 + 60000);
  CHECK(!has_retired_segment(&f));
  store_remove(&f);
}

TEST(an_idle_partition_gives_up_its_deleted_files_when_the_disk_is_full) {
  store_fixture f;
  begin(&f, "retention.ms", "1000");
  tick_at(&f, T0 + 1001);
  CHECK(has_retired_segment(&f));
  f.store->env.reserve_used = true;
  tick_at(&f, T0 + 1002);
  CHECK(!has_retired_segment(&f));
  store_remove(&f);
}

TEST(an_idle_partition_rolls_on_time) {
  store_fixture f;
  begin(&f, "segment.ms", "1000");
  tick_at(&f, T0 + 1000);
  CHECK_INT(active_base(&f), 0);
  tick_at(&f, T0 + 1001);
  CHECK_INT(active_base(&f), 1);
  store_remove(&f);
}

TEST(an_idle_partition_follows_a_change_of_configs) {
  store_fixture f;
  begin(&f, "retention.ms", "1d");
  store_set(&f, "segment.ms", "5");
  tick_at(&f, T0 + 20);
  CHECK_INT(active_base(&f), 1);
  store_set(&f, "retention.ms", "5");
  tick_at(&f, T0 + 20);
  CHECK_INT(sdm_log_start(f.log), 1);
  store_remove(&f);
}

TEST(an_idle_partition_is_flushed_on_time) {
  store_fixture f;
  begin(&f, "flush.ms", "1000");
  tick_at(&f, T0 + 999);
  CHECK_INT(f.log->control->durable_end, 0);
  tick_at(&f, T0 + 1000);
  CHECK_INT(f.log->control->durable_end, 1);
  store_remove(&f);
}

TEST(an_append_that_raced_with_the_end_of_a_flush_is_flushed) {
  store_fixture f;
  begin(&f, "flush.ms", "1000");
  f.log->control->dirty_since_ms = -1;
  tick_at(&f, T0 + 20);
  tick_at(&f, T0 + 1020);
  CHECK_INT(f.log->control->durable_end, 1);
  store_remove(&f);
}
