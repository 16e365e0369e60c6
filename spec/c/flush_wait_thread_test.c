/* Waiting for a flush that another thread does (sdm_topic_flush_wait): who waits goes on when it is done, all of them do, and nobody waits for longer than he said.
**
** The disk's sync stands still until the test lets it go on. Waits for a condition are counted on their way to it, so that the test knows who waits, and none
** that ended by its time can pass for one that was woken.
*/
#include "test.h"

#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/clock.h"
#include "os/thread.h"
#include "catalog/store.h"

enum { LONG_MS = 20000, WAITERS = 4 };

/* ---- a disk that stands still ---- */

static struct {
  sdm_mutex lock;
  sdm_cond opened;
  bool closed;
  int code;                                /* that a sync fails with; 0: none does */
} gate;
static atomic_int syncs;                   /* that have come to the gate */

static int stand_still(sdm_file *f) {
  if (!strstr(f->path, ".log")) return 0;
  sdm_mutex_lock(&gate.lock);
  atomic_fetch_add(&syncs, 1);
  while (gate.closed) sdm_cond_wait(&gate.opened, &gate.lock, LONG_MS);
  int code = gate.code;
  sdm_mutex_unlock(&gate.lock);
  return code ? sdm_fail(code, "injected") : 0;
}

static void set_gate(bool closed) {
  sdm_mutex_lock(&gate.lock);
  gate.closed = closed;
  sdm_cond_broadcast(&gate.opened);
  sdm_mutex_unlock(&gate.lock);
}

/* ---- waits that are counted ---- */

static atomic_int waiting, timed_out;
static __thread bool counted;

int __real_pthread_cond_timedwait(pthread_cond_t *c, pthread_mutex_t *m, const struct timespec *until);
int __wrap_pthread_cond_timedwait(pthread_cond_t *c, pthread_mutex_t *m, const struct timespec *until);

/* With the lock, which who wakes takes as well: so whoever is counted is woken. */
int __wrap_pthread_cond_timedwait(pthread_cond_t *c, pthread_mutex_t *m, const struct timespec *until) {
  if (counted) atomic_fetch_add(&waiting, 1);
  int error = __real_pthread_cond_timedwait(c, m, until);
  if (counted && error) atomic_fetch_add(&timed_out, 1);
  return error;
}

/* ---- a store ---- */

typedef struct world {
  char root[256];
  sdm_store *store;
  sdm_topic *topic;
  sdm_fs fs;
} world;

static void remove_root(const world *w) {
  char command[300];
  snprintf(command, sizeof command, "rm -rf '%s'", w->root);
  CHECK_INT(system(command), 0);
}

static void begin(world *w) {
  const char *tmp = getenv("TMPDIR");
  sdm_store_options o = {.create = true};
  snprintf(w->root, sizeof w->root, "%s/flush-wait-%d", tmp ? tmp : "/tmp", (int)getpid());
  remove_root(w);
  sdm_mutex_init(&gate.lock);
  CHECK_INT(sdm_cond_init(&gate.opened), 0);
  gate.closed = false;
  gate.code = 0;
  CHECK_INT(sdm_store_open(w->root, &o, sdm_wall_ms(), &w->store), 0);
  w->fs = *sdm_fs_posix();
  w->fs.sync = stand_still;
  w->store->env.fs = &w->fs;
  CHECK_INT(sdm_topic_open(w->store, "t", &(sdm_settings){0}, sdm_wall_ms(), &w->topic), 0);
}

static void end(world *w) {
  sdm_topic_release(w->topic);
  CHECK_INT(sdm_store_close(w->store, sdm_wall_ms()), gate.code);
  sdm_cond_destroy(&gate.opened);
  sdm_mutex_destroy(&gate.lock);
  remove_root(w);
}

static int64_t append(world *w) {
  sdm_record r = {.timestamp = sdm_wall_ms(), .key = "k", .key_size = 1, .value_size = -1};
  int64_t offset = -1;
  int32_t partition;
  CHECK_INT(sdm_topic_append(w->topic, &r, 0, 0, sdm_wall_ms(), &offset, &partition), 0);
  return offset;
}

/* A flush that stands in the disk's sync. */
static uint64_t begin_flush(world *w) {
  uint64_t ticket = 0;
  int before = atomic_load(&syncs);
  set_gate(true);
  CHECK_INT(sdm_topic_flush_begin(w->topic, 0, sdm_wall_ms(), &ticket), 0);
  while (atomic_load(&syncs) == before) sched_yield();
  return ticket;
}

/* ---- who waits ---- */

typedef struct waiter {
  world *w;
  uint64_t ticket;
  int64_t durable;
  int result;
  pthread_t thread;
} waiter;

static void *wait_for(void *argument) {
  waiter *a = argument;
  counted = true;
  a->result = sdm_topic_flush_wait(a->w->topic, 0, a->ticket, LONG_MS, &a->durable);
  return NULL;
}

static void start_all(world *w, waiter *waiters, uint64_t ticket) {
  atomic_store(&waiting, 0);
  atomic_store(&timed_out, 0);
  for (int i = 0; i < WAITERS; i++) {
    waiters[i] = (waiter){.w = w, .ticket = ticket, .durable = -7};
    pthread_create(&waiters[i].thread, NULL, wait_for, &waiters[i]);
  }
  while (atomic_load(&waiting) < WAITERS) sched_yield();
}

static bool join_all(waiter *waiters) {
  for (int i = 0; i < WAITERS; i++) pthread_join(waiters[i].thread, NULL);
  return CHECK_INT(atomic_load(&timed_out), 0);
}

/* ---- tests ---- */

TEST(all_who_wait_go_on_when_the_flush_is_done) {
  world w;
  waiter waiters[WAITERS];
  begin(&w);
  for (int round = 0; round < 20; round++) {
    int64_t offset = append(&w), durable = -7;
    uint64_t ticket = begin_flush(&w);
    CHECK_INT(sdm_topic_flush_poll(w.topic, 0, ticket, &durable), 0);
    CHECK_INT(durable, -7);
    start_all(&w, waiters, ticket);
    set_gate(false);
    if (!join_all(waiters)) break;
    for (int i = 0; i < WAITERS; i++) CHECK(waiters[i].result == 1 && waiters[i].durable == offset + 1);
    CHECK_INT(sdm_topic_flush_wait(w.topic, 0, ticket, LONG_MS, &durable), 1);          /* any number of times */
  }
  end(&w);
}

TEST(nobody_waits_for_longer_than_he_said) {
  world w;
  int64_t durable = -7;
  begin(&w);
  append(&w);
  uint64_t ticket = begin_flush(&w);
  for (int64_t ms = 0; ms < 3; ms++) CHECK_INT(sdm_topic_flush_wait(w.topic, 0, ticket, ms, &durable), 0);
  CHECK_INT(sdm_topic_flush_wait(w.topic, 0, ticket, -1, &durable), 0);
  CHECK_INT(durable, -7);
  set_gate(false);
  CHECK_INT(sdm_topic_flush_wait(w.topic, 0, ticket, LONG_MS, &durable), 1);
  CHECK_INT(durable, 1);
  end(&w);
}

/* What was appended while a flush stood in its sync is of the next one. */
TEST(who_asks_in_the_middle_waits_for_the_next_flush) {
  world w;
  waiter waiters[WAITERS];
  uint64_t next = 0;
  int64_t durable = -7;
  begin(&w);
  append(&w);
  uint64_t ticket = begin_flush(&w);
  int64_t offset = append(&w);
  CHECK_INT(sdm_topic_flush_begin(w.topic, 0, sdm_wall_ms(), &next), 0);
  CHECK(next > ticket);
  start_all(&w, waiters, next);
  set_gate(false);
  join_all(waiters);
  for (int i = 0; i < WAITERS; i++) CHECK(waiters[i].result == 1 && waiters[i].durable == offset + 1);
  CHECK_INT(sdm_topic_flush_poll(w.topic, 0, ticket, &durable), 1);
  end(&w);
}

TEST(a_failure_is_told_to_all_who_wait) {
  world w;
  waiter waiters[WAITERS];
  begin(&w);
  append(&w);
  gate.code = SDM_IO;
  uint64_t ticket = begin_flush(&w);
  start_all(&w, waiters, ticket);
  set_gate(false);
  join_all(waiters);
  for (int i = 0; i < WAITERS; i++) CHECK(waiters[i].result == SDM_IO && waiters[i].durable == -7);
  end(&w);
}
