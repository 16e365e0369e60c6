/* The messages here are plain structs: rd_kafka_message_destroy is wrapped and only counts. */
#include "mock.h"

#include <stdatomic.h>

#include "kafka/reclaimer.h"
#include "test.h"

enum { COUNT = 100000 };

static rd_kafka_message_t messages[COUNT];
static atomic_int destroyed[COUNT], by_caller, by_thread;
static _Thread_local bool is_caller;
static sdm_mutex gate = SDM_MUTEX_INIT; /* The test holds it to stall the thread. */

void __wrap_rd_kafka_message_destroy(rd_kafka_message_t *message);
void __wrap_rd_kafka_message_destroy(rd_kafka_message_t *message) {
  if (!is_caller) {
    sdm_mutex_lock(&gate);
    sdm_mutex_unlock(&gate);
  }
  destroyed[message - messages]++;
  atomic_fetch_add(is_caller ? &by_caller : &by_thread, 1);
}

static void add(sdk_reclaimer *r, int count, size_t size) {
  is_caller = true;
  by_caller = by_thread = 0;
  for (int i = 0; i < count; i++) {
    destroyed[i] = 0;
    messages[i].len = size;
    sdk_reclaimer_add(r, &messages[i]);
  }
}

static bool each_destroyed_once(int count) {
  for (int i = 0; i < count; i++) {
    if (!CHECK_INT(destroyed[i], 1)) return false;
  }
  return true;
}

TEST(a_reset_waits_for_every_message_and_allows_reuse) {
  sdk_reclaimer r = {0};
  for (size_t size = 0; size <= 100; size += 100) {
    add(&r, COUNT, size);
    sdk_reclaimer_reset(&r);
    CHECK(each_destroyed_once(COUNT));
    CHECK(by_thread > 0);
  }
}

TEST(a_reader_that_keeps_up_gets_no_thread) {
  sdk_reclaimer r = {0};
  for (int round = 0; round < 100; round++) {
    add(&r, 100, 100);
    sdk_reclaimer_flush(&r);
    CHECK_INT(by_caller, 100);
  }
  CHECK(!r.started);
  sdk_reclaimer_reset(&r);
}

TEST(a_stalled_thread_retains_only_a_few_megabytes) {
  const size_t sizes[] = {1000, 1 << 20, 100 << 20};
  for (int i = 0; i < 3; i++) {
    sdk_reclaimer r = {0};
    sdm_mutex_lock(&gate);
    add(&r, COUNT, sizes[i]);
    CHECK((size_t)(COUNT - by_caller) * sizes[i] <= 10 << 20);
    sdm_mutex_unlock(&gate);
    sdk_reclaimer_reset(&r);
    CHECK(each_destroyed_once(COUNT));
  }
}
