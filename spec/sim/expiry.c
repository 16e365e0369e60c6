/* The sweep on the simulated disk: a crash at each call, and failures of some. */
#include "command.h"
#include "format/deadline.h"
#include "sim/disk.h"
#include "sim/table_fixture.h"
#include "store/table/sweep.h"

static const char USAGE[] = "expiry [--seed N] [--histories N]   crash at each call of a sweep\n";

#define NOW 1700000000000

enum { USED_KEYS = 40 };

static uint64_t checks;

typedef struct history {
  sim_disk *disk;
  fixture f;
  bool injected;
} history;

/* Only the sweep deletes, so a tombstone must follow a value that had expired by its timestamp.
** Returns the number of keys that have expired and have none. */
static int check_log(fixture *f) {
  int64_t deadlines[USED_KEYS] = {0};
  int unswept = 0;
  for (int p = 0; p < PARTITIONS; p++) {
    sdm_reader *reader;
    sdm_record r;
    int rc;
    sdm_log *log = fixture_log(f, p);
    REQUIRE(sdm_reader_open(log, sdm_log_start(log), SDM_TO_END, 0, &reader) == 0);
    while ((rc = sdm_reader_next(reader, &r)) == 1) {
      int64_t *deadline = &deadlines[*(const uint8_t *)r.key];
      REQUIRE(r.value || (*deadline != 0 && *deadline == r.timestamp && r.timestamp <= f->now));
      *deadline = sdm_record_deadline(&r);
    }
    REQUIRE(rc == 0);
    sdm_reader_close(reader);
  }
  for (int key = 0; key < USED_KEYS; key++) {
    unswept += deadlines[key] != 0 && deadlines[key] <= f->now;
  }
  return unswept;
}

/* A disk that reorders writes can leave a torn batch before intact ones, which is reported. */
static void check_crash(sim_disk *disk, int64_t now, bool may_have_hole) {
  fixture f = fixture_open(sim_fs(disk), SIM_ROOT, now);
  int rc = sdm_sweep_store(f.store, true, now);
  bool has_hole = may_have_hole && rc == SDM_CORRUPT && strstr(sdm_errmsg(), ".log");
  REQUIRE(has_hole || (rc == 0 && check_log(&f) == 0));
  fixture_drop(&f);
  sim_free(disk);
  checks++;
}

static void crash(history *h) {
  sim_profile profile = (sim_profile)(lrand48() % SIM_HONEST);
  check_crash(sim_death(h->disk), h->f.now, false);
  check_crash(sim_power_loss(h->disk, profile, (uint64_t)lrand48()), h->f.now,
              profile != SIM_PREFIX);
}

static int before_call(void *context, sim_call call, const char *path, size_t *partial) {
  history *h = context;
  (void)call, (void)partial;
  crash(h);
  if (!strstr(path, SDM_TABLE_SUFFIX) || lrand48() % 10 != 0) return 0;
  h->injected = true;
  return sdm_fail(lrand48() % 2 ? SDM_DISK_FULL : SDM_IO, "injected");
}

/* Large values make the table rewrite itself, and the append buffer overflow, during a sweep. */
static void write_key(fixture *f) {
  static const uint8_t VALUE[8000];
  uint8_t key = (uint8_t)(lrand48() % USED_KEYS), header[SDM_DEADLINE_HEADER_MAX];
  sdm_table_write w = {.record = {.key = &key, .key_size = 1, .value = VALUE, .timestamp = f->now},
                       .partition = key % PARTITIONS,
                       .flags = lrand48() % 8 == 0 ? SDM_SYNC : 0};
  w.record.value_size = lrand48() % 2 ? sizeof VALUE : 4;
  if (lrand48() % 4 != 0) {
    REQUIRE(sdm_sweep_enable(f->topic, f->now) == 0);
    w.record.headers = header;
    w.record.headers_size = sdm_deadline_encode(header, f->now + 1 + lrand48() % 30);
    w.record.header_count = 1;
  }
  REQUIRE(sdm_table_append(f->topic, &w, f->now) == 1);
}

static void run_history(uint64_t seed) {
  history h = {.disk = sim_new()};
  srand48((long)seed);
  h.f = fixture_open(sim_fs(h.disk), SIM_ROOT, NOW);
  for (int i = 0; i < 12; i++) {
    for (long n = lrand48() % 40; n >= 0; n--) write_key(&h.f);
    h.f.now += 10;
    h.injected = false;
    sim_set_hook(h.disk, before_call, &h);
    int rc = sdm_sweep_store(h.f.store, true, h.f.now);
    sim_set_hook(h.disk, NULL, NULL);
    int unswept = check_log(&h.f);
    REQUIRE(rc == 0 ? unswept == 0 : h.injected);
    crash(&h);
  }
  fixture_drop(&h.f);
  sim_free(h.disk);
}

int main(int argc, char **argv) {
  uint64_t seed = 1, histories = 1;
  const command_option options[] = {
      {"--seed", .number = &seed}, {"--histories", .number = &histories}, {0}};
  command_line(argc, argv, options, USAGE);
  for (uint64_t i = 0; i < histories; i++) run_history(seed + i);
  printf("expiry: %llu passed, 0 failed\n", (unsigned long long)checks);
  return 0;
}
