/* The lock that processes share, when processes die; and waiting for several words. */
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "os/shared_mutex.h"
#include "os/thread.h"
#include "test.h"

typedef struct shared {
  sdm_shared_mutex lock;
  _Atomic int locking;                     /* processes that are about to lock */
} shared;

static sdm_lock_owner *new_owner(sdm_file **file) {
  static char path[512];
  sdm_lock_owner *owner;
  const char *dir = getenv("TMPDIR");
  if (!*path) snprintf(path, sizeof path, "%s/sediment-shared-lock-%d", dir ? dir : "/tmp", (int)getuid());
  if (sdm_fs_posix()->open(sdm_fs_posix(), path, SDM_OPEN_WRITE | SDM_OPEN_CREATE | SDM_OPEN_LOCKS, file) < 0) abort();
  if (sdm_lock_owner_new(*file, &owner) < 0) abort();
  return owner;
}

/* Each process takes its own ticket. */
static sdm_lock_owner *me(void) {
  static sdm_lock_owner *owner;
  static uint32_t forks;
  if (owner && forks == sdm_fork_count()) return owner;
  forks = sdm_fork_count();
  return owner = new_owner(&(sdm_file *){NULL});
}

static shared *begin(void) {
  shared *s = mmap(NULL, sizeof *s, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (s == MAP_FAILED) abort();
  me();
  return s;
}

static void stay_on_this_processor(void) {
  cpu_set_t one;
  CPU_ZERO(&one);
  CPU_SET((size_t)sched_getcpu(), &one);
  sched_setaffinity(0, sizeof one, &one);
}

static bool sleeps(pid_t pid) {
  char path[64], state = 0;
  snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
  FILE *f = fopen(path, "r");
  if (f) {
    if (fscanf(f, "%*d %*s %c", &state) != 1) state = 0;
    fclose(f);
  }
  return state == 'S' || state == 'Z';     /* A waiter that wrongly got the lock has already exited. */
}

/* A process that takes the lock, gives it back and ends; it waits for the lock when this returns. `idle`: it runs when nobody else wants the processor. */
static pid_t start_waiter(shared *s, bool idle) {
  int before = atomic_load(&s->locking);
  pid_t pid = fork();
  if (pid < 0) abort();
  if (pid == 0) {
    bool died;
    if (idle) sched_setscheduler(0, SCHED_IDLE, &(struct sched_param){0});
    alarm(20);
    atomic_fetch_add(&s->locking, 1);
    if (sdm_shared_mutex_lock(&s->lock, me(), &died) < 0) _exit(1);
    sdm_shared_mutex_unlock(&s->lock);
    _exit(0);
  }
  while (atomic_load(&s->locking) == before || !sleeps(pid)) sched_yield();
  return pid;
}

static int end_of(pid_t pid) {
  int status = 0;
  waitpid(pid, &status, 0);
  return WIFSIGNALED(status) ? -WTERMSIG(status) : WEXITSTATUS(status);
}

static void lock(shared *s, bool *died) { CHECK_INT(sdm_shared_mutex_lock(&s->lock, me(), died), 0); }

TEST(an_owner_that_dies_leaves_it_to_the_next_who_is_told) {
  shared *s = begin();
  bool died;
  pid_t pid = fork();
  if (pid == 0) {
    if (sdm_shared_mutex_lock(&s->lock, me(), &died) < 0 || died) _exit(1);
    kill(getpid(), SIGKILL);
  }
  CHECK_INT(end_of(pid), -SIGKILL);
  lock(s, &died);
  CHECK(died);
  sdm_shared_mutex_unlock(&s->lock);
  lock(s, &died);
  CHECK(!died);
  sdm_shared_mutex_unlock(&s->lock);
  munmap(s, sizeof *s);
}

/* One who waits is woken, and dies before he has the lock, for somebody else was quicker. When that one gives it back he knows of nobody who waits, and
** nobody wakes the next.
*/
TEST(a_waiter_that_dies_as_it_is_woken_does_not_leave_the_next_one_asleep) {
  stay_on_this_processor();
  for (int i = 0; i < 20; i++) {
    shared *s = begin();
    bool died;
    lock(s, &died);
    pid_t first = start_waiter(s, true), second = start_waiter(s, false);
    sdm_shared_mutex_unlock(&s->lock);
    lock(s, &died);
    kill(first, SIGKILL);
    end_of(first);
    sdm_shared_mutex_unlock(&s->lock);
    bool served = CHECK_INT(end_of(second), 0);
    munmap(s, sizeof *s);
    if (!served) return;
  }
}

/* However long: there is nothing to wait for but time, in which nothing may happen. */
TEST(an_owner_that_is_slow_keeps_it) {
  shared *s = begin();
  bool died;
  lock(s, &died);
  pid_t waiter = start_waiter(s, false);
  for (int i = 0; i < 10; i++) sdm_futex_wait(&(uint32_t){0}, 0, 10);
  CHECK_INT(waitpid(waiter, NULL, WNOHANG), 0);
  sdm_shared_mutex_unlock(&s->lock);
  CHECK_INT(end_of(waiter), 0);
  munmap(s, sizeof *s);
}

TEST(a_forked_child_does_not_keep_its_crashed_parent_alive) {
  shared *s = begin();
  bool died;
  int until_closed[2];
  CHECK_INT(pipe(until_closed), 0);
  pid_t parent = fork();
  if (parent == 0) {
    lock(s, &died);
    close(until_closed[1]);
    if (fork() > 0) kill(getpid(), SIGKILL);
    atomic_store(&s->locking, 1);
    _exit((int)read(until_closed[0], &died, 1));
  }
  CHECK_INT(end_of(parent), -SIGKILL);
  while (!atomic_load(&s->locking)) sched_yield();
  CHECK_INT(sdm_shared_mutex_try(&s->lock, me(), &died), 1);
  CHECK(died);
  close(until_closed[0]);
  close(until_closed[1]);
  munmap(s, sizeof *s);
}

enum { THREADS = 4, INCREMENTS = 20000 };

static void *increment(void *argument) {
  shared *s = argument;
  bool died;
  for (int i = 0; i < INCREMENTS; i++) {
    if (sdm_shared_mutex_lock(&s->lock, me(), &died) < 0 || died) abort();
    int seen = atomic_load(&s->locking);
    if (i == 0) sdm_sleep(0.03);           /* Long enough for waiters to probe the ticket. */
    atomic_store(&s->locking, seen + 1);
    sdm_shared_mutex_unlock(&s->lock);
  }
  return NULL;
}

TEST(threads_that_share_a_ticket_exclude_each_other_and_another_process) {
  shared *s = begin();
  pthread_t threads[THREADS];
  pid_t other = fork();
  me();
  for (int i = 0; i < THREADS; i++) pthread_create(&threads[i], NULL, increment, s);
  for (int i = 0; i < THREADS; i++) pthread_join(threads[i], NULL);
  if (other == 0) _exit(0);
  CHECK_INT(end_of(other), 0);
  CHECK_INT(atomic_load(&s->locking), 2 * THREADS * INCREMENTS);
  munmap(s, sizeof *s);
}

TEST(tickets_that_agree_in_the_futex_word_are_still_distinct) {
  uint64_t mine = sdm_lock_owner_ticket(me()) << 1, words[] = {mine ^ (uint64_t)1 << 32, 1, UINT64_MAX};
  for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
    sdm_shared_mutex m = {.word = words[i]};
    bool died;
    CHECK_INT(sdm_shared_mutex_try(&m, me(), &died), 1);
    CHECK(died);
    CHECK_INT(sdm_shared_mutex_try(&m, me(), &died), 0);
  }
}

TEST(a_revoked_owner_cannot_lock_and_leaves_the_mutex_free) {
  sdm_shared_mutex m = {0};
  sdm_file *file;
  bool died;
  sdm_lock_owner *owner = new_owner(&file);
  sdm_lock_owner_revoke(owner);
  CHECK_INT(sdm_shared_mutex_lock(&m, owner, &died), SDM_CLOSED);
  CHECK_INT(sdm_shared_mutex_try(&m, me(), &died), 1);
  CHECK(!died);
  sdm_lock_owner_unref(owner);
  file->fs->close(file);
}

/* ---- futexes ---- */

static void *wait_without_end(void *words) {
  uint32_t *w = words;
  sdm_futex of[] = {{&w[0], 0}, {&w[1], 0}, {&w[2], 0}};
  while (__atomic_load_n(&w[2], __ATOMIC_SEQ_CST) == 0) sdm_futex_wait_any(of, 3, -1);
  return NULL;
}

/* There is no timeout that could end it. */
TEST(a_wait_for_several_words_ends_when_one_of_them_is_woken) {
  for (int i = 0; i < 200; i++) {
    uint32_t words[3] = {0};
    pthread_t waiter;
    pthread_create(&waiter, NULL, wait_without_end, words);
    if (i % 2) sdm_sleep(0.001);
    __atomic_store_n(&words[2], 1, __ATOMIC_SEQ_CST);
    sdm_futex_wake_all(&words[2]);
    pthread_join(waiter, NULL);
  }
  CHECK(sdm_futex_wait_any(&(sdm_futex){&(uint32_t){1}, 0}, 1, -1));
}
