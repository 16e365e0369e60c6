#include "store/watch.h"

#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "store/topic.h"

/* The pause after a notification bounds what a steady stream costs its writers. */
static const double PAUSE_SECONDS = 0.001;

/* The thread keeps listening to a channel for this long, so that arming it again is cheap. */
enum { LINGER_MS = 1000 };

/* Nothing can wake a thread that sleeps on a truncated file, so its sleep is bounded. */
enum { SLEEP_MS = 3000 };

typedef struct armed_log {
  sdm_log *log; /* a reference; NULL if the partition is not armed */
  uint64_t stamp;
} armed_log;

/* The arms of one event on one topic or, without a channel, on flushes. */
typedef struct arm {
  struct arm *next;
  sdm_event *event; /* a reference */
  uint64_t epoch, generation;
  sdm_uuid topic_id;
  uint32_t channel; /* as a bit */
  int32_t count;
  armed_log logs[];
} arm;

struct sdm_watch {
  sdm_store *store;
  sdm_changes *changes;
  sdm_thread thread;
  _Atomic uint64_t sleeps; /* odd while the thread is in or near its futex wait */
  sdm_mutex lock;          /* guards what follows */
  sdm_cond wake;
  bool started, stop;
  arm *arms;
  uint32_t channels; /* that the thread listens to */
  uint32_t recent;   /* channels armed since recent_ms */
  int64_t recent_ms;
};

/* ---- arms; all of this needs the lock ---- */

static void remove_arm(arm **link) {
  arm *a = *link;
  *link = a->next;
  for (int32_t p = 0; p < a->count; p++) sdm_log_unref(a->logs[p].log);
  sdm_event_unref(a->event);
  sdm_free(a);
}

static bool is_drained(const arm *a) { return a->epoch != sdm_event_epoch(a->event); }

static void fire(arm **link) {
  if (!is_drained(*link)) sdm_event_notify((*link)->event);
  remove_arm(link);
}

/* Asks writers for a wake-up, then returns a number that grows with each change. */
static uint64_t await_log(sdm_log *l) {
  sdm_control *c = l->control;
  if (!(atomic_load(&c->awaited) & SDM_AWAITED_WATCHER)) {
    atomic_fetch_or(&c->awaited, SDM_AWAITED_WATCHER);
  }
  return (uint64_t)c->log_end + (uint64_t)c->log_start + (uint64_t)c->purge_floor + c->deleted;
}

static bool has_changed(const sdm_watch *w, const arm *a) {
  if (!a->channel) return false;
  if (a->generation != sdm_store_generation(w->store)) return true;
  for (int32_t p = 0; p < a->count; p++) {
    if (a->logs[p].log && await_log(a->logs[p].log) != a->logs[p].stamp) return true;
  }
  return false;
}

/* Returns whether anything fired. */
static bool fire_changed(sdm_watch *w) {
  bool fired = false;
  for (arm **link = &w->arms; *link;) {
    if (is_drained(*link)) {
      remove_arm(link);
    } else if (has_changed(w, *link)) {
      fire(link);
      fired = true;
    } else {
      link = &(*link)->next;
    }
  }
  return fired;
}

/* Also removes drained arms, since a store that is armed only for flushes has no thread. */
static arm **find_arm(sdm_watch *w, const sdm_event *e, const sdm_uuid *topic_id) {
  arm **link = &w->arms;
  while (*link) {
    arm *a = *link;
    if (is_drained(a))
      remove_arm(link);
    else if (a->event == e && memcmp(&a->topic_id, topic_id, sizeof *topic_id) == 0)
      break;
    else
      link = &a->next;
  }
  return link;
}

static int add_arm(arm **link, sdm_event *e, int32_t partitions) {
  arm *a = sdm_calloc(1, sizeof *a + (size_t)partitions * sizeof *a->logs);
  if (!a) return sdm_no_memory();
  a->event = sdm_event_ref(e);
  a->epoch = sdm_event_epoch(e);
  a->count = partitions;
  a->next = *link;
  *link = a;
  return 0;
}

/* ---- the thread ---- */

static void forget_idle_channels(sdm_watch *w) {
  int64_t now = sdm_monotonic_ms();
  if (now - w->recent_ms < LINGER_MS) return;
  w->channels = w->recent;
  for (const arm *a = w->arms; a; a = a->next) w->channels |= a->channel;
  w->recent = 0;
  w->recent_ms = now;
}

/* Returns whether anything fired instead. */
static bool sleep_until_change(sdm_watch *w) {
  uint32_t channels = w->channels, seen = atomic_load(&w->changes->count);
  atomic_fetch_or(&w->changes->asleep, channels);
  if (fire_changed(w)) return true;
  atomic_fetch_add(&w->sleeps, 1);
  sdm_mutex_unlock(&w->lock);
  sdm_futex_wait_bits((uint32_t *)&w->changes->count, seen, channels, SLEEP_MS);
  atomic_fetch_add(&w->sleeps, 1);
  sdm_mutex_lock(&w->lock);
  return false;
}

static void *run(void *argument) {
  enum { IDLE_MS = 3600000 };
  sdm_watch *w = argument;
  sdm_mutex_lock(&w->lock);
  while (!w->stop) {
    bool fired = fire_changed(w);
    forget_idle_channels(w);
    if (!w->channels) {
      sdm_cond_wait(&w->wake, &w->lock, IDLE_MS);
    } else if (fired || sleep_until_change(w)) {
      sdm_mutex_unlock(&w->lock);
      sdm_sleep(PAUSE_SECONDS);
      sdm_mutex_lock(&w->lock);
    }
  }
  sdm_mutex_unlock(&w->lock);
  return NULL;
}

/* Makes the thread read its instructions again. Needs the lock. */
static void rouse(sdm_watch *w) {
  sdm_cond_broadcast(&w->wake);
  if (atomic_load(&w->sleeps) & 1) sdm_changes_wake(w->changes, w->channels);
}

static int listen_to(sdm_watch *w, uint32_t channel) {
  int rc = w->started ? 0 : sdm_thread_start(&w->thread, run, w);
  if (rc < 0) return rc;
  w->started = true;
  if (!(w->channels & channel)) rouse(w);
  w->channels |= channel;
  w->recent |= channel;
  /* A writer may have crashed between clearing the bit and waking the thread. */
  if (atomic_load(&w->sleeps) & 1) atomic_fetch_or(&w->changes->asleep, channel);
  return 0;
}

/* ---- the store's side ---- */

static int create(sdm_store *s) {
  sdm_watch *w = sdm_calloc(1, sizeof *w);
  int rc = w ? sdm_cond_init(&w->wake) : sdm_no_memory();
  if (rc < 0) {
    sdm_free(w);
    return rc;
  }
  sdm_mutex_init(&w->lock);
  w->store = s;
  w->changes = s->env.changes;
  atomic_store(&s->watch, w);
  return 0;
}

static int lock_watch(sdm_store *s, const sdm_event *e, sdm_watch **out) {
  int rc = sdm_store_check_writable(s);
  if (rc == 0) rc = sdm_event_check(e);
  if (rc == 0 && !atomic_load(&s->watch)) {
    sdm_mutex_lock(&s->lock);
    if (!atomic_load(&s->watch)) rc = create(s);
    sdm_mutex_unlock(&s->lock);
  }
  if (rc < 0) return rc;
  *out = atomic_load(&s->watch);
  sdm_mutex_lock(&(*out)->lock);
  return 0;
}

static int arm_logs(sdm_watch *w, sdm_topic *t, int32_t from, int32_t to, sdm_event *e) {
  uint32_t channel = (uint32_t)1 << sdm_channel_of(t->entry.name);
  int rc = listen_to(w, channel);
  if (rc < 0) return rc;
  arm **link = find_arm(w, e, &t->entry.id);
  if (!*link) {
    if ((rc = add_arm(link, e, t->entry.partitions)) < 0) return rc;
    (*link)->topic_id = t->entry.id;
    (*link)->channel = channel;
    (*link)->generation = t->generation;
  }
  arm *a = *link;
  /* The thread may have missed this change while the arm did not exist yet. */
  bool changed = a->generation != sdm_store_generation(w->store) || to > a->count;
  for (int32_t p = from; p < to && !changed; p++) {
    uint64_t stamp = await_log(t->logs[p]);
    if (!a->logs[p].log) a->logs[p] = (armed_log){sdm_log_ref(t->logs[p]), stamp};
    changed = a->logs[p].stamp != stamp || t->logs[p]->control->deleted != SDM_GONE_NOT;
  }
  if (changed) fire(link);
  return 0;
}

int sdm_watch_topic(sdm_topic *t, int32_t partition, int64_t now, sdm_event *e) {
  sdm_watch *w;
  bool all = partition == SDM_ANY_PARTITION;
  int rc = all ? sdm_topic_logs(t, now, &(sdm_log *const *){0})
               : sdm_topic_log(t, partition, now, &(sdm_log *){0});
  if (rc < 0 || (rc = lock_watch(t->store, e, &w)) < 0) return rc;
  rc = arm_logs(w, t, all ? 0 : partition, all ? t->entry.partitions : partition + 1, e);
  sdm_mutex_unlock(&w->lock);
  return rc;
}

int sdm_watch_flushes(sdm_store *s, sdm_event *e) {
  sdm_watch *w;
  int rc = lock_watch(s, e, &w);
  if (rc < 0) return rc;
  arm **link = find_arm(w, e, &(sdm_uuid){{0}});
  if (!*link) rc = add_arm(link, e, 0);
  sdm_mutex_unlock(&w->lock);
  return rc;
}

static void fire_all(sdm_store *s, bool only_flushes) {
  sdm_watch *w = atomic_load(&s->watch);
  if (!w || s->fork_count != sdm_fork_count()) return;
  sdm_mutex_lock(&w->lock);
  for (arm **link = &w->arms; *link;) {
    if (only_flushes && (*link)->channel)
      link = &(*link)->next;
    else
      fire(link);
  }
  sdm_mutex_unlock(&w->lock);
}

void sdm_watch_flushed(sdm_store *s) { fire_all(s, true); }
void sdm_watch_interrupt(sdm_store *s) { fire_all(s, false); }

void sdm_watch_stop(sdm_store *s) {
  sdm_watch_interrupt(s);
  sdm_watch *w = atomic_exchange(&s->watch, NULL);
  if (!w) return;
  sdm_mutex_lock(&w->lock);
  w->stop = true;
  rouse(w);
  sdm_mutex_unlock(&w->lock);
  if (w->started) sdm_thread_join(&w->thread);
  sdm_cond_destroy(&w->wake);
  sdm_mutex_destroy(&w->lock);
  sdm_free(w);
}
