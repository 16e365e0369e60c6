/* Tiered storage with the store and the tier on the simulated disk. */
#include <string.h>

#include "command.h"
#include "sim/disk.h"
#include "sim/require.h"
#include "store/open.h"
#include "tier/tier.h"

static const char USAGE[] =
    "tiering [--seed N] [--histories N]   crash at each step of uploads and deletions\n";

#define STORE SIM_ROOT "/store"
#define RESTORED SIM_ROOT "/restored"
#define TIER SIM_ROOT "/tier"
#define EPOCH 1700000000000
#define SETTING(name, value)                                                                       \
  {                                                                                                \
    name, { .type = SDM_VALUE_STRING, .string = (value) }                                          \
  }

enum { RETENTION_MS = 25 }; /* The clock advances by one millisecond per record. */

typedef struct handle {
  sdm_store *store;
  sdm_topic *topic;
  sdm_log *log; /* NULL after the topic was deleted */
} handle;

typedef struct history {
  sim_disk *disk;
  handle live;
  int64_t min_start, max_start; /* acknowledged and permitted deletions */
  int64_t uploaded, durable, end;
  bool ending, injected;
  uint64_t mark;
} history;

static uint64_t checks;

static handle open_store(sim_disk *disk, const char *root, int64_t now) {
  handle o = {0};
  REQUIRE(sdm_store_open_on(sim_fs(disk), root, &(sdm_store_options){0}, now, &o.store) == 0);
  int rc = sdm_topic_open(o.store, "t", NULL, now, &o.topic);
  REQUIRE(rc == SDM_UNKNOWN_TOPIC || (rc == 0 && sdm_topic_log(o.topic, 0, now, &o.log) == 0));
  return o;
}

static void drop(handle *o) {
  if (o->topic) sdm_topic_release(o->topic);
  sdm_store_unref(o->store);
}

/* The log must have every record from its start, which is returned, to at least `end`. */
static int64_t check_records(const history *h, sdm_log *log, int64_t end) {
  sdm_reader *reader;
  sdm_record r;
  int64_t start = 0, next;
  int rc;
  REQUIRE(log || h->ending || end == 0);
  if (!log) return INT64_MAX;
  REQUIRE(sdm_log_earliest(log, &start) == 0 && (start <= h->max_start || h->max_start >= end));
  REQUIRE(sdm_reader_open(log, start, SDM_TO_END, 0, &reader) == 0);
  for (next = start; (rc = sdm_reader_next(reader, &r)) == 1 && next < end; next++) {
    REQUIRE(r.offset == next && r.value_size == 8 && memcmp(r.value, &next, 8) == 0);
  }
  REQUIRE((rc >= 0 || rc == SDM_CORRUPT) && next >= end); /* Unflushed batches can be torn. */
  sdm_reader_close(reader);
  return start;
}

static void check_restore(const history *h, sim_disk *disk) {
  sdm_buf report = SDM_BUF_INIT;
  REQUIRE(sdm_tier_restore(sim_fs(disk), "file://" TIER, RESTORED, &(sdm_settings){0}, &report) ==
          0);
  const sdm_restored_partition *p = (void *)report.data;
  REQUIRE(report.size == 0 || (p->missing == 0 && p->next_offset >= h->end));
  handle o = open_store(disk, RESTORED, EPOCH + h->end);
  check_records(h, o.log, h->uploaded);
  drop(&o);
  sdm_buf_free(&report);
}

static void count_objects(void *count, const char *path, int64_t size) {
  (void)size;
  if (strstr(path, TIER)) *(int64_t *)count += strstr(path, "/000") || strstr(path, ".tmp");
}

static void check_crash(const history *h, sim_disk *disk) {
  sdm_maintain_report report;
  sdm_remote_stats stats = {0};
  int64_t objects = 0;
  check_restore(h, disk);
  handle o = open_store(disk, STORE, EPOCH + h->end);
  REQUIRE(check_records(h, o.log, h->durable) >= h->min_start);
  REQUIRE(sdm_store_maintain(o.store, EPOCH + h->end, &report) == 0 && report.failed == 0);
  REQUIRE(check_records(h, o.log, h->durable) >= h->min_start);
  REQUIRE(!o.log || sdm_log_get_remote_stats(o.log, &stats) >= 0);
  sim_each_file(disk, count_objects, &objects);
  REQUIRE(stats.pending_segments == 0 && objects <= 4 * stats.segments);
  drop(&o);
  sim_free(disk);
  checks++;
}

static void crash(history *h) {
  if (!sim_changed(h->disk, &h->mark)) return;
  sim_profile profile = (sim_profile)(lrand48() % SIM_HONEST);
  check_crash(h, sim_death(h->disk));
  check_crash(h, sim_power_loss(h->disk, profile, (uint64_t)lrand48()));
}

static int before_call(void *context, sim_call call, const char *path, size_t *partial) {
  history *h = context;
  (void)call, (void)partial;
  crash(h);
  if (!(strstr(path, "tier") || strstr(path, "manifest")) || lrand48() % 300 != 0) return 0;
  /* A tier that stays full loses deleted segments before its manifest says so. */
  bool is_full = lrand48() % 2 && !h->injected;
  h->injected = true;
  return sdm_fail(is_full ? SDM_DISK_FULL : SDM_IO, "injected");
}

static void append(history *h) {
  for (long n = lrand48() % 12; n >= 0; n--, h->end++) {
    sdm_record r = {.key_size = -1, .value = &h->end, .value_size = 8, .timestamp = EPOCH + h->end};
    REQUIRE(sdm_topic_append(h->live.topic, &r, 0, 0, r.timestamp, &(int64_t){0}, &(int32_t){0}) ==
            0);
    if (lrand48() % 5 == 0) REQUIRE(sdm_log_roll(h->live.log, r.timestamp, &(int64_t){0}) == 0);
  }
  if (lrand48() % 2) REQUIRE(sdm_log_flush(h->live.log, EPOCH + h->end, &h->durable) == 0);
  if (h->max_start < h->end - RETENTION_MS) h->max_start = h->end - RETENTION_MS;
}

static void maintain(history *h, bool deletes) {
  sdm_maintain_report report = {0};
  sdm_remote_stats stats;
  int rc = 0;
  h->injected = false;
  sim_set_hook(h->disk, before_call, h);
  if (deletes) {
    h->max_start += lrand48() % (h->end - h->max_start + 1);
    rc = sdm_log_delete_records(h->live.log, h->max_start, EPOCH + h->end, &(int64_t){0});
    if (rc == 0) h->min_start = h->max_start;
  }
  if (rc == 0) rc = sdm_store_maintain(h->live.store, EPOCH + h->end, &report);
  sim_set_hook(h->disk, NULL, NULL);
  REQUIRE((rc == 0 && report.failed == 0) || h->injected);
  if (!h->injected && !h->ending) {
    REQUIRE(sdm_log_get_remote_stats(h->live.log, &stats) == 1);
    h->uploaded = stats.remote_end;
    if (h->durable < h->uploaded) h->durable = h->uploaded;
  }
  crash(h);
}

static void create(sim_disk *disk, const char *local_bytes) {
  sdm_setting url = SETTING("remote.storage.url", "file://" TIER);
  sdm_setting configs[] = {SETTING("remote.storage.enable", "true"),
                           SETTING("local.retention.bytes", local_bytes),
                           SETTING("file.delete.delay.ms", "0"),
                           {"retention.ms", {.type = SDM_VALUE_INT, .integer = RETENTION_MS}}};
  sdm_store_options options = {.create = true, .options = {&url, 1}};
  handle o = {0};
  REQUIRE(sdm_store_open_on(sim_fs(disk), STORE, &options, EPOCH, &o.store) == 0);
  REQUIRE(sdm_topic_open(o.store, "t", &(sdm_settings){configs, 4}, EPOCH, &o.topic) == 0);
  REQUIRE(sdm_store_close(o.store, EPOCH) == 0);
  sdm_topic_release(o.topic);
}

static void run_history(uint64_t seed) {
  sdm_setting disable[] = {SETTING("remote.storage.enable", "false"),
                           SETTING("remote.log.delete.on.disable", "true")};
  history h = {.disk = sim_new()};
  srand48((long)seed);
  create(h.disk, seed % 4 < 2 ? "0" : "200");
  h.live = open_store(h.disk, STORE, EPOCH);
  for (int i = 0; i < 10; i++) {
    append(&h);
    maintain(&h, lrand48() % 5 == 0);
  }
  sdm_remote_stats stats;
  REQUIRE(sdm_log_get_remote_stats(h.live.log, &stats) == 1);
  if (h.max_start < stats.local_start) h.max_start = stats.local_start;
  h.ending = true;
  REQUIRE(0 == (seed % 2 ? sdm_store_delete_topic(h.live.store, "t", false, EPOCH + h.end)
                         : sdm_topic_alter(h.live.topic, &(sdm_settings){disable, 2}, NULL, 0,
                                           EPOCH + h.end)));
  maintain(&h, false);
  drop(&h.live);
  sim_free(h.disk);
}

int main(int argc, char **argv) {
  uint64_t seed = 1, histories = 1;
  const command_option options[] = {
      {"--seed", .number = &seed}, {"--histories", .number = &histories}, {0}};
  command_line(argc, argv, options, USAGE);
  for (uint64_t i = 0; i < histories; i++) run_history(seed + i);
  printf("tiering: %llu passed, 0 failed\n", (unsigned long long)checks);
  return 0;
}
