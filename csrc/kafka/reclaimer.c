#include "kafka/reclaimer.h"

#include "base/mem.h"

enum { MESSAGE_OVERHEAD = 256, BATCH_BYTES = SDK_SPENT_MAX * MESSAGE_OVERHEAD };
enum { QUEUED_BYTES_MAX = 8 << 20 };

static void empty(sdk_spent *batch) {
  for (size_t i = 0; i < batch->count; i++) rd_kafka_message_destroy(batch->messages[i]);
  batch->count = batch->bytes = 0;
}

static void *run(void *argument) {
  sdk_reclaimer *r = argument;
  sdm_mutex_lock(&r->worker.lock);
  while (r->queue || !r->worker.stop) {
    sdk_spent *batch = r->queue;
    if (!batch) {
      sdm_cond_wait(&r->worker.wake, &r->worker.lock, INT32_MAX);
      continue;
    }
    r->queue = batch->next;
    r->queued_bytes -= batch->bytes;
    sdm_mutex_unlock(&r->worker.lock);
    empty(batch);
    sdm_free(batch);
    sdm_mutex_lock(&r->worker.lock);
  }
  sdm_mutex_unlock(&r->worker.lock);
  return NULL;
}

/* Fails if there is no memory or no thread, or if the thread lags too far behind. */
static bool hand_over(sdk_reclaimer *r) {
  if (!r->started) r->started = sdm_worker_start(&r->worker, run, r) == 0;
  sdk_spent *batch = r->started ? sdm_malloc(sizeof *batch) : NULL;
  if (!batch) return false;
  *batch = r->filling;
  sdm_mutex_lock(&r->worker.lock);
  bool fits = r->queued_bytes + batch->bytes <= QUEUED_BYTES_MAX;
  if (fits) {
    batch->next = r->queue;
    r->queue = batch;
    r->queued_bytes += batch->bytes;
  }
  sdm_mutex_unlock(&r->worker.lock);
  if (!fits) {
    sdm_free(batch);
    return false;
  }
  sdm_cond_broadcast(&r->worker.wake);
  r->filling.count = r->filling.bytes = 0;
  return true;
}

void sdk_reclaimer_add(sdk_reclaimer *r, rd_kafka_message_t *message) {
  sdk_spent *batch = &r->filling;
  batch->messages[batch->count++] = message;
  batch->bytes += MESSAGE_OVERHEAD + message->key_len + message->len;
  if (batch->bytes >= BATCH_BYTES && !hand_over(r)) empty(batch);
}

void sdk_reclaimer_flush(sdk_reclaimer *r) { empty(&r->filling); }

void sdk_reclaimer_reset(sdk_reclaimer *r) {
  empty(&r->filling);
  if (r->started) sdm_worker_stop(&r->worker);
  r->started = false;
}
