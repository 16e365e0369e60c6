#include "os/activity.h"

#include "base/clock.h"
#include "os/stream.h"
#include "os/thread.h"

static struct {
  bool running, stop;
  sdm_thread thread;
  sdm_mutex lock; /* guards stop and text */
  sdm_cond wake;
  char text[64];
} activity;

static void *repeat(void *unused) {
  bool terminal = sdm_stream_is_terminal(stderr), drawn = false;
  int64_t began = sdm_monotonic_ms();
  sdm_mutex_lock(&activity.lock);
  while (!activity.stop) {
    sdm_cond_wait(&activity.wake, &activity.lock, terminal ? 250 : 10000);
    long long seconds = (sdm_monotonic_ms() - began) / 1000;
    if (activity.stop || seconds == 0) continue;
    fprintf(stderr, "%s (%lld s)%s", activity.text, seconds, terminal ? "\33[K\r" : "\n");
    drawn = terminal;
  }
  sdm_mutex_unlock(&activity.lock);
  if (drawn) fputs("\33[K", stderr);
  return unused;
}

static void release(void) {
  sdm_cond_destroy(&activity.wake);
  sdm_mutex_destroy(&activity.lock);
  activity.running = activity.stop = false;
}

void sdm_show_activity(const char *text) {
  if (text && !activity.running && sdm_cond_init(&activity.wake) == 0) {
    sdm_mutex_init(&activity.lock);
    activity.running = true;
    if (sdm_thread_start(&activity.thread, repeat, NULL) < 0) release();
  }
  if (!activity.running) return;
  sdm_mutex_lock(&activity.lock);
  snprintf(activity.text, sizeof activity.text, "%s", text ? text : "");
  activity.stop = !text;
  if (!text) sdm_cond_broadcast(&activity.wake);
  sdm_mutex_unlock(&activity.lock);
  if (text) return;
  sdm_thread_join(&activity.thread);
  release();
}
