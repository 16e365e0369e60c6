/* The key pass of an event topic on the simulated disk, with a crash at every call.
**
** The script deletes a key whose last value is closed, and keeps the last KEPT records of any
** other. After a crash, each key's records must be a suffix of those that it had, and a key that
** stays must have its last KEPT. The next pass must finish the work, and the shared table must
** equal the log.
*/
#include "base/mem.h"
#include "command.h"
#include "sim/disk.h"
#include "sim/table_fixture.h"

static const char USAGE[] = "event_keys [--seed N] [--histories N]\n";

#define T0 INT64_C(1700000000000)

enum { USED_KEYS = 8, KEPT = 2, ROUNDS = 3, MOST_WRITES = 64 };

/* Values are even, because the fixture expects a deadline on odd ones. */
enum { CLOSED = 2, VALUE_STEP = 4 };

typedef struct key_history {
  uint32_t values[MOST_WRITES];
  int count;
} key_history;

typedef struct history {
  sim_disk *disk;
  fixture f;
  uint32_t writes;
  key_history keys[USED_KEYS]; /* what the log has before the pass */
} history;

static uint64_t checks;

/* ---- the script ---- */

static int open_script(const char *, const char *, size_t, void **out, unsigned *asks) {
  *out = nullptr;
  *asks = SDM_POLICY_ASKS_KEYS;
  return 0;
}

static int judge_key(void *, const sdm_policy_key *k, sdm_ruling *out) {
  const void *bytes;
  size_t size;
  uint32_t value;
  int rc = k->read_value(k, &bytes, &size);
  if (rc < 0) return rc;
  memcpy(&value, bytes, sizeof value);
  out->verdict = value & CLOSED ? SDM_VERDICT_DELETE : SDM_VERDICT_KEEP;
  out->versions = KEPT;
  return 0;
}

static void close_script(void *) {}

static const sdm_policy_engine ENGINE = {open_script, nullptr, judge_key, close_script};

/* ---- the store ---- */

static fixture open_events(sim_disk *disk) {
  fixture f = {.now = T0};
  sdm_store_options options = {.create = true};
  sdm_setting partitions = {"partitions", {.type = SDM_VALUE_INT, .integer = PARTITIONS}};
  REQUIRE(sdm_store_open_on(sim_fs(disk), SIM_ROOT, &options, f.now, &f.store) == 0);
  REQUIRE(sdm_topic_open(f.store, "t", &(sdm_settings){&partitions, 1}, f.now, &f.topic) == 0);
  REQUIRE(sdm_table_open(f.topic, &f.table) == 0);
  return f;
}

static void run_pass(fixture *f) {
  REQUIRE(sdm_topic_compact(f->topic, false, f->now, &(sdm_compact_report){}) == 0);
}

static void read_keys(fixture *f, key_history keys[USED_KEYS]) {
  memset(keys, 0, USED_KEYS * sizeof *keys);
  for (int p = 0; p < PARTITIONS; p++) {
    sdm_reader *reader;
    sdm_record r;
    int rc;
    REQUIRE(sdm_reader_open(fixture_log(f, p), 0, SDM_TO_END, 0, &reader) == 0);
    while ((rc = sdm_reader_next(reader, &r)) == 1) {
      key_history *k = &keys[*(const uint8_t *)r.key];
      REQUIRE(k->count < MOST_WRITES);
      memcpy(&k->values[k->count++], r.value, sizeof *k->values);
    }
    REQUIRE(rc == 0);
    sdm_reader_close(reader);
  }
}

/* ---- checking ---- */

static int count_after_pass(const key_history *k) {
  if (k->count == 0 || k->values[k->count - 1] & CLOSED) return 0;
  return k->count < KEPT ? k->count : KEPT;
}

static void check_keys(const history *h, fixture *f, bool is_finished) {
  key_history found[USED_KEYS];
  read_keys(f, found);
  for (int key = 0; key < USED_KEYS; key++) {
    const key_history *before = &h->keys[key], *now = &found[key];
    int least = count_after_pass(before), most = is_finished ? least : before->count;
    REQUIRE(now->count >= least && now->count <= most);
    const uint32_t *suffix = before->values + (before->count - now->count);
    REQUIRE(memcmp(now->values, suffix, (size_t)now->count * sizeof *suffix) == 0);
  }
  fixture_check(f);
}

static void check_crash(const history *h, sim_disk *disk) {
  fixture f = open_events(disk);
  check_keys(h, &f, false);
  run_pass(&f);
  check_keys(h, &f, true);
  checks++;
  fixture_drop(&f);
  sim_free(disk);
}

static void crash_in_every_way(const history *h) {
  check_crash(h, sim_death(h->disk));
  for (int profile = 0; profile < SIM_HONEST; profile++) {
    check_crash(h, sim_power_loss(h->disk, (sim_profile)profile, (uint64_t)lrand48()));
  }
}

static int crash_before_call(void *context, sim_call call, const char *, size_t *) {
  bool only_reads = call == SIM_OPEN || call == SIM_READ || call == SIM_LIST;
  if (!only_reads) crash_in_every_way(context);
  return 0;
}

/* ---- histories ---- */

static void write_round(history *h) {
  fixture *f = &h->f;
  for (int i = 0; i < 18; i++) {
    uint32_t value = ++h->writes * VALUE_STEP + (lrand48() % 4 == 0 ? CLOSED : 0);
    fixture_write(f, (uint8_t)(lrand48() % USED_KEYS), value, false);
    if (lrand48() % 5 > 0) continue;
    REQUIRE(sdm_log_roll(fixture_log(f, i % PARTITIONS), f->now, &(int64_t){0}) == 0);
  }
  for (int p = 0; p < PARTITIONS; p++) {
    REQUIRE(sdm_log_flush(fixture_log(f, p), f->now, &(int64_t){0}) == 0);
  }
  read_keys(f, h->keys);
  fixture_check(f);
}

static void run_history() {
  history h = {.disk = sim_new()};
  h.f = open_events(h.disk);
  /* Small segments are not all merged, so a pass has several swaps. */
  sdm_setting settings[] = {{"policy.script", {.type = SDM_VALUE_STRING, .string = "p"}},
                            {"segment.bytes", {.type = SDM_VALUE_INT, .integer = 200}}};
  REQUIRE(sdm_store_policy_set(h.f.store, "p", "script", 6) == 0);
  REQUIRE(sdm_topic_alter(h.f.topic, &(sdm_settings){settings, 2}, nullptr, 0, h.f.now) == 0);
  for (int round = 0; round < ROUNDS; round++) {
    write_round(&h);
    sim_set_hook(h.disk, crash_before_call, &h);
    run_pass(&h.f);
    sim_set_hook(h.disk, nullptr, nullptr);
    crash_in_every_way(&h);
    check_keys(&h, &h.f, true);
  }
  fixture_drop(&h.f);
  sim_free(h.disk);
}

int main(int argc, char **argv) {
  uint64_t seed = 1, histories = 1;
  const command_option options[] = {
      {"--seed", .number = &seed}, {"--histories", .number = &histories}, {}};
  command_line(argc, argv, options, USAGE);
  sdm_policy_engine_set(&ENGINE);
  for (uint64_t last = seed + histories - 1; seed <= last; seed++) {
    printf("event_keys: seed %llu\n", (unsigned long long)seed);
    srand48((long)seed);
    run_history();
  }
  printf("event_keys: %llu passed, 0 failed\n", (unsigned long long)checks);
  return 0;
}
