/* retention.groups in a C program: a queue is retained by two threads while a third reads it and
** commits, and the cleaner compacts the commits. */
#include "test.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "catalog/store.h"
#include "sediment.h"
#include "store/groups/holds.h"
#include "store/topic.h"

enum { JOBS = 400, BACKLOG = 7 };

typedef struct world {
  char root[256];
  sdm_store *store;
  sdm_topic *jobs, *commits;
  sdm_log *log;
  atomic_bool stop;
  atomic_int failures;
} world;

static sdm_setting text(const char *name, const char *value) {
  return (sdm_setting){name, {.type = SDM_VALUE_STRING, .string = value}};
}

static void remove_root(const world *w) {
  char command[300];
  snprintf(command, sizeof command, "rm -rf '%s'", w->root);
  CHECK_INT(system(command), 0);
}

static void begin(world *w, bool background) {
  const char *tmp = getenv("TMPDIR");
  sdm_setting options[] = {text("log.retention.check.interval.ms", "1"),
                           text("log.initial.task.delay.ms", "0"),
                           text("log.cleaner.backoff.ms", "1"), text("linger.ms", "20")};
  sdm_setting queue[] = {text("retention.ms", "0"), text("retention.groups", "g"),
                         text("segment.bytes", "300"), text("file.delete.delay.ms", "0")};
  sdm_setting compacted[] = {text("cleanup.policy", "compact"), text("segment.bytes", "1000")};
  sdm_store_options o = {
      .create = true, .background = background, .wall_clock = true, .options = {options, 4}};
  int64_t now = sdm_wall_ms();
  snprintf(w->root, sizeof w->root, "%s/retention-groups-%d", tmp ? tmp : "/tmp", (int)getpid());
  remove_root(w);
  CHECK_INT(sdm_store_open(w->root, &o, now, &w->store), 0);
  CHECK_INT(sdm_topic_open(w->store, "q", &(sdm_settings){queue, 4}, now, &w->jobs), 0);
  CHECK_INT(sdm_topic_open(w->store, "__consumer_offsets", &(sdm_settings){compacted, 2}, now,
                           &w->commits),
            0);
  CHECK_INT(sdm_topic_log(w->jobs, 0, now, &w->log), 0);
}

static void end(world *w) {
  sdm_topic_release(w->jobs);
  sdm_topic_release(w->commits);
  CHECK_INT(sdm_store_close(w->store, sdm_wall_ms()), 0);
  remove_root(w);
}

static void append(sdm_topic *t, sdm_record r) {
  r.timestamp = sdm_wall_ms() - 10;
  CHECK_INT(sdm_topic_append(t, &r, 0, 0, sdm_wall_ms(), &(int64_t){0}, &(int32_t){0}), 0);
}

static void add_job(world *w) {
  append(w->jobs, (sdm_record){.key_size = -1, .value = "job", .value_size = 3});
}

/* In version 3, as Kafka 3 writes it. */
static void commit(world *w, int64_t offset) {
  static const uint8_t key[] = {0, 1, 0, 1, 'g', 0, 1, 'q', 0, 0, 0, 0};
  uint8_t value[24] = {0, 3};
  sdm_put64(value + 2, (uint64_t)offset);
  append(w->commits, (sdm_record){.key = key, .key_size = 12, .value = value, .value_size = 24});
}

static void *retain(void *argument) {
  world *w = argument;
  sdm_topic *t = NULL;
  int rc = sdm_topic_open(w->store, "q", NULL, sdm_wall_ms(), &t);
  while (rc == 0 && !w->stop) {
    rc = sdm_topic_retain(t, sdm_wall_ms(), &(sdm_retain_report){0});
    usleep(200);
  }
  if (rc < 0) printf("retention failed: %s\n", sdm_errmsg());
  w->failures += rc < 0;
  sdm_topic_release(t);
  return NULL;
}

TEST(the_log_start_never_passes_the_commit) {
  world w = {0};
  pthread_t thread;
  int64_t start = 0;
  begin(&w, true);
  CHECK_INT(pthread_create(&thread, NULL, retain, &w), 0);
  for (int i = 0; i < BACKLOG; i++) add_job(&w);
  for (int64_t done = 0; done < JOBS; done++) {
    if (done + BACKLOG < JOBS) add_job(&w);
    CHECK_INT(sdm_log_earliest(w.log, &start), 0);
    CHECK(start <= done);
    commit(&w, done + 1);
    usleep(200);
  }
  w.stop = true;
  pthread_join(thread, NULL);
  CHECK_INT(w.failures, 0);
  CHECK_INT(sdm_topic_retain(w.jobs, sdm_wall_ms() + 60000, &(sdm_retain_report){0}), 0);
  CHECK_INT(sdm_log_earliest(w.log, &start), 0);
  CHECK_INT(start, JOBS);
  end(&w);
}

/* Neither the old config nor the new one deletes the job, so their mixture must not. */
TEST(a_concurrent_change_of_the_groups_deletes_nothing) {
  world w = {0};
  sdm_setting change[] = {text("retention.ms", "-1"), text("retention.groups", "")};
  sdm_retain_report report = {0};
  begin(&w, false);
  add_job(&w);
  sdm_log_config old = w.jobs->config;
  CHECK_INT(sdm_topic_alter(w.jobs, &(sdm_settings){change, 2}, NULL, 0, sdm_wall_ms()), 0);
  CHECK_INT(sdm_retain_held(w.store, w.log, &old, sdm_wall_ms() + 60000, &report, NULL), 0);
  CHECK_INT(report.segments, 0);
  end(&w);
}
