/* Checkpoints of `sediment run` on the simulated disk. The simulated script counts the records of
** each partition, and copies each record to a second topic. */
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "command.h"
#include "sim/disk.h"
#include "store/open.h"
#include "store/run_file.h"

static const char USAGE[] =
    "checkpoints [--seed N] [--histories N]   crash or fail each call of a series of saves\n"
    "checkpoints --flips                      flip each bit and truncate at each length\n";

#define NOW 1700000000000
#define REQUIRE(condition) ((condition) ? (void)0 : violated(__LINE__, #condition))

enum { PARTITIONS = 2, SAVES = 8, STATES_PER_PROFILE = 2 };

static uint64_t seed = 1, checks;

static _Noreturn void violated(int line, const char *condition) {
  printf("--seed %llu, line %d: %s (%s)\n%llu passed, 1 failed\n", (unsigned long long)seed, line,
         condition, sdm_errmsg(), (unsigned long long)checks);
  exit(1);
}

typedef struct run {
  sim_disk *disk;
  sdm_store *store;
  sdm_topic *topics[2]; /* input and output */
  sdm_run_file *file;
  int64_t count, acknowledged; /* records per partition: now, and at the last successful save */
  uint64_t mark;
  long fail_in; /* calls on the checkpoint's files until one fails */
} run;

static run start(sim_disk *disk, bool create) {
  run r = {.disk = disk, .fail_in = -1};
  sdm_setting settings[] = {{"partitions", {.type = SDM_VALUE_INT, .integer = PARTITIONS}},
                            {"segment.bytes", {.type = SDM_VALUE_INT, .integer = 300}}};
  sdm_settings config = {settings, 2};
  sdm_store_options options = {.create = true};
  REQUIRE(sdm_store_open_on(sim_fs(disk), SIM_ROOT, &options, NOW, &r.store) == 0);
  for (int i = 0; i < 2; i++) {
    const char *name = i ? "out" : "in";
    REQUIRE(sdm_topic_open(r.store, name, create ? &config : NULL, NOW, &r.topics[i]) == 0);
  }
  REQUIRE(sdm_run_file_open(r.store, "g", 1, &r.file) == 0);
  return r;
}

static void stop(run *r) {
  sdm_run_file_close(r->file);
  for (int i = 0; i < 2; i++) sdm_topic_release(r->topics[i]);
  sdm_store_unref(r->store);
  sim_free(r->disk);
}

/* The state is { count, padding }; the padding makes the file span several sectors. */
static void encode(const run *r, int64_t count, sdm_buf *out) {
  char padding[1200];
  memset(padding, (int)count, sizeof padding);
  sdm_run_input input = {.checked = count};
  sdm_topic_id(r->topics[0], input.topic_id.bytes);
  REQUIRE(sdm_run_begin(out, &input, 1) == 0);
  REQUIRE(sdm_buf_append(out, (uint8_t[]){0, 0, 0, 1, SDM_SAVED_TABLE}, 5) == 0);
  REQUIRE(sdm_saved_put_whole(out, count) == 0);
  REQUIRE(sdm_saved_put_string(out, padding, sizeof padding) == 0);
  REQUIRE(sdm_buf_append(out, (uint8_t[]){SDM_SAVED_END, SDM_SAVED_END}, 2) == 0);
  REQUIRE(sdm_run_finish(out) == 0);
}

/* Returns the saved count, 0 without a checkpoint, or an error code. */
static int64_t load(run *r) {
  sdm_buf bytes = SDM_BUF_INIT, expected = SDM_BUF_INIT;
  sdm_run_graphs graphs;
  int64_t count = sdm_run_file_read(r->file, &bytes, &graphs);
  if (count == 0) {
    count = sdm_run_input_at(bytes.data, 0).checked;
    encode(r, count, &expected);
    REQUIRE(bytes.size == expected.size && memcmp(bytes.data, expected.data, bytes.size) == 0);
  }
  sdm_buf_free(&bytes);
  sdm_buf_free(&expected);
  return count == SDM_NOT_FOUND ? 0 : count;
}

static void check_crash(sim_disk *disk, const run *before) {
  run r = start(disk, false);
  REQUIRE(sdm_run_files_remove_obsolete(r.store, NOW) == 0);
  int64_t count = load(&r);
  REQUIRE(count >= before->acknowledged && count <= before->count);
  for (int i = 0; count > 0 && i < 2 * PARTITIONS; i++) {
    sdm_log *log;
    sdm_reader *reader;
    sdm_record record;
    REQUIRE(sdm_topic_log(r.topics[i % 2], i / 2, NOW, &log) == 0);
    REQUIRE(sdm_reader_open(log, 0, count, 0, &reader) == 0);
    for (int64_t n = 0; n < count; n++) REQUIRE(sdm_reader_next(reader, &record) == 1);
    sdm_reader_close(reader);
  }
  stop(&r);
  checks++;
}

static void crash(run *r) {
  check_crash(sim_death(r->disk), r);
  for (int i = 0; i < SIM_HONEST * STATES_PER_PROFILE; i++) {
    check_crash(sim_power_loss(r->disk, (sim_profile)(i % SIM_HONEST), (uint64_t)lrand48()), r);
  }
}

static int before_call(void *context, sim_call call, const char *path, size_t *partial) {
  run *r = context;
  (void)call, (void)partial;
  if (sim_changed(r->disk, &r->mark)) crash(r);
  bool fails = strstr(path, "sediment.run-") && r->fail_in-- == 0;
  return fails ? sdm_fail(SDM_DISK_FULL, "injected") : 0;
}

static void append_round(run *r) {
  sdm_record record = {.timestamp = NOW, .key_size = -1, .value = "value", .value_size = 5};
  for (int i = 0; i < 2 * PARTITIONS; i++) {
    int64_t offset;
    int32_t partition;
    REQUIRE(sdm_topic_append(r->topics[i % 2], &record, i / 2, 0, NOW, &offset, &partition) == 0);
  }
  r->count++;
}

static void history(void) {
  srand48((long)seed);
  run r = start(sim_new(), true);
  sdm_buf bytes = SDM_BUF_INIT;
  for (int save = 0; save < SAVES; save++) {
    for (long n = lrand48() % 5; n >= 0; n--) append_round(&r);
    encode(&r, r.count, &bytes);
    r.fail_in = save % 2 ? lrand48() % 4 : -1;
    sim_set_hook(r.disk, before_call, &r);
    int rc = sdm_run_file_write(r.file, &bytes, NOW);
    sim_set_hook(r.disk, NULL, NULL);
    REQUIRE(rc == (save % 2 ? SDM_DISK_FULL : 0));
    if (rc == 0) r.acknowledged = r.count;
    REQUIRE(load(&r) == r.acknowledged);
    crash(&r);
  }
  sdm_buf_free(&bytes);
  stop(&r);
}

static void check_corrupt(run *r, const sdm_buf *bytes) {
  REQUIRE(sdm_run_file_write(r->file, bytes, NOW) == 0);
  REQUIRE(load(r) == SDM_CORRUPT);
  REQUIRE(sdm_run_files_remove_obsolete(r->store, NOW) >= 0);
  checks++;
}

static void flips(void) {
  sdm_buf bytes = SDM_BUF_INIT;
  for (size_t i = 0; i == 0 || i < bytes.size; i++) {
    run r = start(sim_new(), true);
    encode(&r, 1, &bytes);
    for (int bit = 0; bit < 8; bit++) {
      bytes.data[i] ^= (uint8_t)(1 << bit);
      check_corrupt(&r, &bytes);
      bytes.data[i] ^= (uint8_t)(1 << bit);
    }
    check_corrupt(&r, &(sdm_buf){bytes.data, i, i});
    REQUIRE(sdm_run_file_write(r.file, &bytes, NOW) == 0 && load(&r) == 1);
    stop(&r);
  }
  sdm_buf_free(&bytes);
}

int main(int argc, char **argv) {
  uint64_t histories = 1;
  bool flip = false;
  const command_option options[] = {{"--seed", .number = &seed},
                                    {"--histories", .number = &histories},
                                    {"--flips", .given = &flip},
                                    {0}};
  command_line(argc, argv, options, USAGE);
  if (flip) flips();
  for (; !flip && histories > 0; histories--, seed++) history();
  printf("checkpoints: %llu passed, 0 failed\n", (unsigned long long)checks);
  return 0;
}
