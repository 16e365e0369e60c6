/* Writers that wait for another's flush are woken. Their polling, which would hide a missed
** wake-up, is made so slow that the test notices it. */
#include <pthread.h>
#include <unistd.h>

#include "base/clock.h"
#include "log/write/write.h"
#include "log_fixture.h"
#include "test.h"

enum { LONG_MS = 10000, WRITERS_MAX = 40, BATCH_MAX = 50 };

static atomic_int sleeps, missed;

void __real_sdm_futex_wait_bits(uint32_t *word, uint32_t seen, uint32_t bits, int64_t timeout_ms);
void __wrap_sdm_futex_wait_bits(uint32_t *word, uint32_t seen, uint32_t bits, int64_t timeout_ms) {
  int64_t began = sdm_monotonic_ms();
  atomic_fetch_add(&sleeps, 1);
  __real_sdm_futex_wait_bits(word, seen, bits, atomic_load(&missed) ? timeout_ms : LONG_MS);
  if (sdm_monotonic_ms() - began >= LONG_MS - 1) atomic_fetch_add(&missed, 1);
}

static atomic_int awaited_sleeps, sync_result;
static atomic_bool is_syncing;

static int sync_when_others_sleep(sdm_file *f) {
  (void)f;
  int count = atomic_exchange(&awaited_sleeps, 0);
  atomic_store(&is_syncing, true);
  while (atomic_load(&sleeps) < count) usleep(100);
  usleep(count > 0 ? 50000 : 20); /* They are counted just before they sleep. */
  return atomic_load(&sync_result);
}

typedef struct writer {
  fixture *f;
  int appends, batch, result;
  pthread_t thread;
} writer;

static void *append_durably(void *argument) {
  writer *w = argument;
  sdm_buf scratch = SDM_BUF_INIT;
  sdm_record records[BATCH_MAX];
  for (int i = 0; i < w->batch; i++) records[i] = (sdm_record){.timestamp = w->f->now, .key = ""};
  sdm_append a = {.records = records,
                  .count = (size_t)w->batch,
                  .own_batch = w->batch > 1,
                  .flags = SDM_SYNC,
                  .scratch = &scratch};
  for (int i = 0; w->result == 0 && i < w->appends; i++) {
    int64_t first, last;
    w->result = sdm_log_append(w->f->log, &w->f->cfg, &a, w->f->now, &first, &last);
    if (w->result == 0 && atomic_load(&w->f->log->control->durable_end) <= last) w->result = 1;
  }
  sdm_buf_free(&scratch);
  return NULL;
}

/* All but the first writer arrive during the first flush. */
static void run(int count, int appends, int batch_max, int result) {
  fixture f;
  writer w[WRITERS_MAX];
  atomic_store(&sync_result, 0);
  fixture_begin(&f);
  f.fs.sync = sync_when_others_sleep;
  fixture_open(&f);
  fixture_add(&f, 1); /* It reserves offsets. */
  atomic_store(&sleeps, 0);
  atomic_store(&missed, 0);
  atomic_store(&awaited_sleeps, count - 1);
  atomic_store(&sync_result, result);
  atomic_store(&is_syncing, false);
  for (int i = 0; i < count; i++) {
    w[i] = (writer){.f = &f, .appends = appends, .batch = 1 + i * 7 % batch_max};
    pthread_create(&w[i].thread, NULL, append_durably, &w[i]);
    while (!atomic_load(&is_syncing)) usleep(100);
  }
  for (int i = 0; i < count; i++) {
    pthread_join(w[i].thread, NULL);
    CHECK_INT(w[i].result, result);
  }
  CHECK_INT(atomic_load(&missed), 0);
  fixture_end(&f);
}

TEST(a_later_arrival_leads_the_next_flush) { run(8, 1, 1, 0); }
TEST(a_failed_flush_wakes_every_waiter) { run(8, 1, 1, SDM_IO); }
TEST(writers_of_single_records_are_all_woken) { run(16, 100, 1, 0); }
TEST(writers_may_outnumber_the_futex_bits) { run(WRITERS_MAX, 30, 1, 0); }
TEST(writers_of_batches_are_all_woken) { run(12, 30, BATCH_MAX, 0); }
