/* Events become readable when partitions change, for writable and for read-only stores. */
#include "store/watch.h"

#include <poll.h>
#include <pthread.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "store_fixture.h"

enum { PATIENCE_MS = 20000 };

static const sdm_record RECORD = {
    .timestamp = T0, .key = "k", .key_size = 1, .value = "v", .value_size = 1};

/* `watched` is a second handle on the writer's store, or a read-only store. */
typedef struct scene {
  store_fixture writer, watched;
  sdm_event *event;
} scene;

static void begin(scene *s, bool readonly) {
  *s = (scene){0};
  store_open(&s->writer, (sdm_store_options){0});
  store_set(&s->writer, "partitions", "2");
  memcpy(s->watched.root, s->writer.root, sizeof s->writer.root);
  store_open(&s->watched, (sdm_store_options){.readonly = readonly});
  must(sdm_event_new(&s->event));
}

static void end(scene *s) {
  sdm_event_close(s->event);
  store_close(&s->watched);
  store_remove(&s->writer);
}

static bool is_readable(int fd, int ms) {
  return poll(&(struct pollfd){fd, POLLIN, 0}, 1, ms) == 1;
}
static bool fires(sdm_event *e) { return is_readable(sdm_event_fd(e), PATIENCE_MS); }
static bool stays_quiet(sdm_event *e) { return !is_readable(sdm_event_fd(e), 20); }

static void rearm(scene *s, int32_t partition) {
  sdm_event_drain(s->event);
  must(sdm_watch_topic(s->watched.topic, partition, T0, s->event));
}

static uint32_t wake_ups(scene *s) { return atomic_load(&s->writer.store->control->changes.count); }

/* The thread's timeouts would hide a missing wake-up, so this also checks that one was sent. */
#define CHECK_ANNOUNCED(s, change)                                                                 \
  do {                                                                                             \
    uint32_t settled = settle(s);                                                                  \
    change;                                                                                        \
    CHECK(wake_ups(s) != settled);                                                                 \
    CHECK(fires((s)->event));                                                                      \
  } while (0)

static uint32_t settle(scene *s) {
  rearm(s, 0);
  CHECK(stays_quiet(s->event));
  const sdm_changes *c = &s->writer.store->control->changes;
  while (!sdm_store_readonly(s->watched.store) && !(c->asleep >> s->writer.log->channel & 1)) {
    sdm_sleep(0.001);
  }
  return wake_ups(s);
}

static void append_to(scene *s, int32_t partition, unsigned flags, int64_t now) {
  must(sdm_topic_append(s->writer.topic, &RECORD, partition, flags, now, &(int64_t){0},
                        &(int32_t){0}));
}

TEST(every_kind_of_change_is_announced) {
  for (int readonly = 0; readonly < 2; readonly++) {
    scene s;
    int64_t offset;
    begin(&s, readonly);
    sdm_topic *t = s.writer.topic;
    CHECK_ANNOUNCED(&s, append_to(&s, 0, 0, T0));
    CHECK_ANNOUNCED(&s, append_to(&s, 0, 0, T0));
    CHECK(t->appender.end != NULL); /* That was the short path. */
    CHECK_ANNOUNCED(&s, CHECK_INT(sdm_topic_append_if(t, &RECORD, 0, 2, 0, T0, &offset), 1));
    CHECK_ANNOUNCED(&s, append_to(&s, 0, SDM_SYNC, T0));
    CHECK_ANNOUNCED(&s, must(sdm_topic_append_batch(t, &RECORD, 1, 0, SDM_CODEC_NONE, 0, T0,
                                                    &offset, &offset, &(int32_t){0})));
    CHECK_ANNOUNCED(&s, must(sdm_log_delete_records(s.writer.log, 2, T0, &offset)));
    CHECK_ANNOUNCED(&s, must(sdm_log_raise_floor(s.writer.log, 3)));
    CHECK_ANNOUNCED(&s, store_set(&s.writer, "partitions", "3"));
    CHECK_ANNOUNCED(&s, must(sdm_store_delete_topic(s.writer.store, "t", false, T0)));
    sdm_event_drain(s.event);
    CHECK_INT(sdm_watch_topic(s.watched.topic, 0, T0, s.event), SDM_UNKNOWN_TOPIC);
    end(&s);
  }
}

TEST(a_running_writer_notices_an_observer_whatever_its_clock_does) {
  static const int64_t steps[] = {SDM_PROBE_MS, -SDM_PROBE_MS, -3600000};
  for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
    scene s;
    begin(&s, true);
    append_to(&s, 0, 0, T0);
    CHECK_ANNOUNCED(&s, append_to(&s, 0, 0, T0 + steps[i]));
    store_close(&s.watched);
    uint32_t before = wake_ups(&s);
    append_to(&s, 0, 0, T0 + 1000);
    CHECK_INT(wake_ups(&s), before);
    store_open(&s.watched, (sdm_store_options){.readonly = true});
    sdm_watch_assume_observers(s.writer.store);
    CHECK_ANNOUNCED(&s, append_to(&s, 0, 0, T0 + 2000));
    end(&s);
  }
}

TEST(only_armed_partitions_fire_and_only_once) {
  for (int readonly = 0; readonly < 2; readonly++) {
    scene s;
    begin(&s, readonly);
    rearm(&s, 1);
    append_to(&s, 0, 0, T0);
    CHECK(stays_quiet(s.event));
    must(sdm_watch_topic(s.watched.topic, 0, T0, s.event));
    append_to(&s, 1, 0, T0);
    CHECK(fires(s.event));
    rearm(&s, SDM_ANY_PARTITION);
    sdm_event_drain(s.event);
    append_to(&s, 1, 0, T0);
    CHECK(stays_quiet(s.event));
    end(&s);
  }
}

TEST(a_stream_costs_about_one_wake_up_per_millisecond) {
  for (int readonly = 0; readonly < 2; readonly++) {
    scene s;
    begin(&s, readonly);
    uint32_t before = settle(&s);
    int64_t began = sdm_monotonic_ms();
    for (int i = 0; i < 5000; i++) {
      rearm(&s, SDM_ANY_PARTITION);
      append_to(&s, i % 2, 0, T0);
      if (i % 64 == 0) sdm_sleep(0.0001);
    }
    CHECK(wake_ups(&s) - before <= 2 * (sdm_monotonic_ms() - began) + 2);
    end(&s);
  }
}

enum { ROUNDS = 300 };

static void *append_in_bursts(void *argument) {
  scene *s = argument;
  test_random random = {1};
  for (int i = 0; i < ROUNDS; i++) {
    append_to(s, 0, 0, T0);
    if (test_random_below(&random, 2)) sdm_sleep((double)test_random_below(&random, 1500) * 1e-6);
  }
  return NULL;
}

TEST(no_append_is_lost_between_drain_and_sleep) {
  for (int readonly = 0; readonly < 2; readonly++) {
    scene s;
    pthread_t thread;
    begin(&s, readonly);
    rearm(&s, 0);
    pthread_create(&thread, NULL, append_in_bursts, &s);
    do {
      rearm(&s, 0);
    } while (atomic_load(&s.watched.log->control->log_end) < ROUNDS && CHECK(fires(s.event)));
    pthread_join(thread, NULL);
    end(&s);
  }
}

TEST(arming_repairs_what_a_crashed_writer_has_cleared) {
  scene s;
  begin(&s, false);
  settle(&s);
  atomic_store(&s.writer.log->control->awaited, 0);
  atomic_store(&s.writer.store->control->changes.asleep, 0);
  CHECK_ANNOUNCED(&s, append_to(&s, 0, 0, T0));
  end(&s);
}

TEST(flushes_fire_and_everything_closes_in_any_order) {
  scene s;
  sdm_event *other;
  uint64_t ticket;
  begin(&s, false);
  must(sdm_event_new(&other));
  must(sdm_watch_flushes(s.watched.store, s.event));
  must(sdm_watch_topic(s.watched.topic, 0, T0, other));
  must(sdm_topic_flush_begin(s.writer.topic, 0, T0, &ticket));
  CHECK(fires(s.event));
  CHECK_INT(sdm_topic_flush_poll(s.writer.topic, 0, ticket, &(int64_t){0}), 1);
  CHECK(stays_quiet(other));
  sdm_event_close(other);
  append_to(&s, 0, 0, T0);
  rearm(&s, 0);
  store_close(&s.watched);
  CHECK(fires(s.event));
  sdm_event_drain(s.event);
  must(sdm_watch_topic(s.writer.topic, 0, T0, s.event));
  store_remove(&s.writer);
  CHECK(fires(s.event));
  sdm_event_close(s.event);
}

static int connect_to(const char *path) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
  snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
  CHECK_INT(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
  return fd;
}

static const char *listen_in(sdm_event *e, char directory[128]) {
  const char *path;
  struct stat info;
  must(sdm_event_listen(e, &path));
  snprintf(directory, 128, "%.*s", (int)(strrchr(path, '/') - path), path);
  CHECK(stat(directory, &info) == 0 && (info.st_mode & 077) == 0);
  return path;
}

TEST(the_socket_gets_one_byte_between_drains_and_leaves_no_files) {
  sdm_event *e;
  char directory[128], abandoned[128], bytes[8];
  must(sdm_event_new(&e));
  int first = connect_to(listen_in(e, directory));
  sdm_event_drain(e);
  CHECK(access(directory, F_OK) != 0);
  sdm_event_notify(e);
  sdm_event_notify(e);
  CHECK_INT(read(first, bytes, sizeof bytes), 1);
  int second = connect_to(listen_in(e, directory));
  for (int i = 0; i < 2000; i++) { /* more than an unread socket holds */
    sdm_event_drain(e);
    sdm_event_notify(e);
  }
  CHECK_INT(read(first, bytes, sizeof bytes), 0);
  CHECK(is_readable(second, 0));
  close(first);
  close(second);
  sdm_event_drain(e);
  sdm_event_notify(e); /* would raise SIGPIPE */
  listen_in(e, abandoned);
  listen_in(e, directory);
  sdm_event_close(e);
  CHECK(access(abandoned, F_OK) != 0 && access(directory, F_OK) != 0);
}

TEST(a_forked_child_cannot_affect_the_parent) {
  scene s;
  char directory[128];
  begin(&s, false);
  listen_in(s.event, directory);
  for (int readable = 0; readable < 2; readable++) {
    int status;
    settle(&s);
    if (readable) sdm_event_notify(s.event);
    pid_t child = fork();
    if (child == 0) {
      sdm_event_drain(s.event);
      if (!readable) sdm_event_notify(s.event);
      int rc = sdm_watch_topic(s.watched.topic, 0, T0, s.event);
      sdm_event_close(s.event);
      store_close(&s.watched);
      _exit(rc != SDM_FORKED);
    }
    CHECK(waitpid(child, &status, 0) == child && status == 0);
    CHECK_INT(!stays_quiet(s.event), readable);
    CHECK_INT(access(directory, F_OK), 0);
  }
  CHECK_ANNOUNCED(&s, append_to(&s, 0, 0, T0));
  end(&s);
}
