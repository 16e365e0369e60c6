/* Every process with background work runs this, since the maintenance leader may lack credentials.
** It is a thread of its own, so that a slow tier delays no flush or retention. */
#include "base/clock.h"
#include "base/mem.h"
#include "catalog/defaults.h"
#include "tier/tier.h"

enum { POLL_MS = 250 };

struct sdm_tier_thread {
  sdm_store *store;
  sdm_worker worker;
};

/* Changes with each roll, deletion or change of configs. */
static uint64_t activity(sdm_store *s) {
  uint64_t sum = sdm_store_generation(s);
  sdm_mutex_lock(&s->lock);
  for (size_t i = 0; i < s->log_count; i++) {
    sdm_log *l = s->logs[i].log;
    if (l->tiered) sum += l->control->generation + (uint64_t)sdm_log_start(l);
  }
  sdm_mutex_unlock(&s->lock);
  return sum;
}

static void *run(void *argument) {
  sdm_tier_thread *t = argument;
  sdm_store *s = t->store;
  uint64_t seen = 0;
  for (int64_t pause_ms = 0, due_ms = 0; sdm_worker_pause(&t->worker, pause_ms);) {
    sdm_options o = sdm_store_copy_options(s);
    int64_t interval = sdm_min(o.remote_task_interval_ms, o.retention_check_interval_ms);
    uint64_t current = activity(s);
    int rc = SDM_LOCKED;
    if (current != seen || sdm_monotonic_ms() >= due_ms)
      rc = sdm_tier_round(s, SDM_ROUND_BACKGROUND, sdm_store_now(s));
    if (rc == 0) {
      seen = current;
      due_ms = sdm_monotonic_ms() + interval;
    }
    pause_ms =
        rc == 0 ? 10 : sdm_min(rc == SDM_LOCKED ? POLL_MS : 2 * pause_ms + POLL_MS, interval);
  }
  return NULL;
}

/* After a failure the caller tries again at its next tick. */
void sdm_tier_thread_start(sdm_store *s, sdm_tier_thread **thread) {
  sdm_tier_thread *t = *thread || !sdm_store_has_tier(s) ? NULL : sdm_calloc(1, sizeof *t);
  if (!t) return;
  t->store = s;
  if (sdm_worker_start(&t->worker, run, t) == 0)
    *thread = t;
  else
    sdm_free(t);
}

void sdm_tier_thread_stop(sdm_tier_thread *thread) {
  if (!thread) return;
  sdm_worker_stop(&thread->worker);
  sdm_free(thread);
}
