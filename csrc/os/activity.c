#include "os/activity.h"

#include "base/clock.h"
#include "os/stream.h"
#include "os/thread.h"

static struct {
  bool running;
  sdm_worker worker; /* Its lock also guards text. */
  char text[64];
} activity;

static void *repeat(void *unused) {
  bool terminal = sdm_stream_is_terminal(stderr), drawn = false;
  int64_t began = sdm_monotonic_ms();
  sdm_mutex_lock(&activity.worker.lock);
  while (!activity.worker.stop) {
    sdm_cond_wait(&activity.worker.wake, &activity.worker.lock, terminal ? 250 : 10000);
    long long seconds = (sdm_monotonic_ms() - began) / 1000;
    if (activity.worker.stop || seconds == 0) continue;
    fprintf(stderr, "%s (%lld s)%s", activity.text, seconds, terminal ? "\33[K\r" : "\n");
    drawn = terminal;
  }
  sdm_mutex_unlock(&activity.worker.lock);
  if (drawn) fputs("\33[K", stderr);
  return unused;
}

void sdm_show_activity(const char *text) {
  if (!text) {
    if (activity.running) sdm_worker_stop(&activity.worker);
    activity.running = false;
    return;
  }
  if (!activity.running && sdm_worker_start(&activity.worker, repeat, NULL) < 0) return;
  activity.running = true;
  sdm_mutex_lock(&activity.worker.lock);
  snprintf(activity.text, sizeof activity.text, "%s", text);
  sdm_mutex_unlock(&activity.worker.lock);
}
