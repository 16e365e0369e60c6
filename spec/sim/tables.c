/* Shared tables on the simulated disk. */
#include "base/xxh.h"
#include "command.h"
#include "sim/disk.h"
#include "sim/table_fixture.h"
#include "store/table/erase.h"
#include "store/table/reuse.h"
#include "table/span.h"

static const char USAGE[] =
    "tables [--seed N] [--histories N]   crash at each call, and fail some of them\n"
    "tables --flips [--every N]          flip each bit, and cut the file at each length\n";

#define NOW 1700000000000

static uint64_t checks;

typedef struct history {
  sim_disk *disk;
  fixture f;
  bool injected;
  uint64_t closed_digest; /* of the file, when the store was last closed */
} history;

static uint64_t digest_of(sdm_table_file *file) {
  sdm_table_state state;
  REQUIRE(sdm_table_read_state(file, &state) == 0);
  const uint8_t *slots = (const uint8_t *)file->slots;
  return sdm_hash64(slots, (size_t)(file->heap - slots) + state.heap_allocated);
}

/* A file that survives a power failure is exactly the one that was closed. */
static void check_crash(const history *h, sim_disk *disk, bool must_reuse) {
  fixture f = fixture_open(sim_fs(disk), SIM_ROOT, h->f.now);
  if (f.store->rebooted && sdm_table_attach(f.table) == 0) {
    REQUIRE(digest_of(f.table->file) == h->closed_digest);
  }
  fixture_check(&f);
  REQUIRE(f.table->note.code != SDM_CORRUPT);
  REQUIRE(!must_reuse || f.table->build_steps == 0);
  fixture_drop(&f);
  sim_free(disk);
  checks++;
}

static sim_disk *lose_power(const sim_disk *disk) {
  sim_profile profile = (sim_profile)(lrand48() % SIM_HONEST);
  return sim_power_loss(disk, profile, (uint64_t)lrand48());
}

static void crash(history *h) {
  check_crash(h, sim_death(h->disk), false);
  check_crash(h, lose_power(h->disk), false);
}

static int before_call(void *context, sim_call call, const char *path, size_t *partial) {
  history *h = context;
  (void)call, (void)partial;
  if (!strstr(path, SDM_TABLE_SUFFIX)) return 0;
  crash(h);
  if (lrand48() % 25 != 0) return 0;
  h->injected = true;
  return sdm_fail(lrand48() % 2 ? SDM_DISK_FULL : SDM_IO, "injected");
}

static int operate(fixture *f) {
  sdm_log *log = fixture_log(f, (int)(lrand48() % PARTITIONS));
  int64_t offset = 0, start = sdm_log_start(log);
  long choice = lrand48() % 10;
  int rc = 0;
  f->now += 10;
  if (choice == 0) return sdm_table_erase(f->topic, lrand48() % 2, f->now);
  if (choice == 1) return fixture_update(f);
  if (choice == 2) {
    REQUIRE(sdm_log_latest(log, &offset) == 0);
    return sdm_log_delete_records(log, start + lrand48() % (offset - start + 1), f->now, &offset);
  }
  if (choice < 6) {
    REQUIRE(sdm_log_roll(log, f->now, &offset) == 0);
    return sdm_topic_compact(f->topic, true, f->now, &(sdm_compact_report){0});
  }
  for (long n = lrand48() % 60; n >= 0 && rc >= 0; n--) {
    rc = fixture_write(f, (uint8_t)lrand48(), lrand48() % 5 ? (uint32_t)lrand48() : 0, choice < 8);
  }
  return rc;
}

static void close_store(fixture *f) {
  sdm_table_free(f->table);
  sdm_topic_release(f->topic);
  REQUIRE(sdm_store_close_on(f->store, f->now) == 0);
}

/* The operations that follow change a file that has had the clean mark. */
static void restart(history *h) {
  sdm_table_detach(h->f.table); /* After an injected failure, its file may have lost its name. */
  fixture_check(&h->f);
  h->closed_digest = digest_of(h->f.table->file);
  h->injected = false;
  sim_set_hook(h->disk, before_call, h);
  close_store(&h->f);
  sim_set_hook(h->disk, NULL, NULL);
  check_crash(h, lose_power(h->disk), !h->injected);
  h->f = fixture_open(sim_fs(h->disk), SIM_ROOT, h->f.now);
  check_crash(h, lose_power(h->disk), !h->injected);
}

/* A crashed writer has left records in the table that no process flushes. After the power failure,
** compaction passes their offsets before the table is opened. */
static void run_lost_tail(void) {
  sim_disk *first = sim_new();
  fixture f = fixture_open(sim_fs(first), SIM_ROOT, NOW);
  for (uint8_t key = 90; key < 100; key++) fixture_write(&f, key, key, true);
  for (int p = 0; p < PARTITIONS; p++) {
    REQUIRE(sdm_log_flush(fixture_log(&f, p), NOW, &(int64_t){0}) == 0);
  }
  for (uint8_t key = 100; key < 110; key++) fixture_write(&f, key, key, true);
  sdm_tables_mark_clean(f.store, NOW);
  sim_disk *second = lose_power(first);
  fixture_drop(&f);
  f = fixture_open(sim_fs(second), SIM_ROOT, NOW);
  for (uint8_t i = 0; i < 40; i++) fixture_write(&f, i % 4, 1 + i, false);
  for (int p = 0; p < PARTITIONS; p++) {
    REQUIRE(sdm_log_roll(fixture_log(&f, p), NOW, &(int64_t){0}) == 0);
  }
  REQUIRE(sdm_topic_compact(f.topic, true, NOW, &(sdm_compact_report){0}) == 0);
  fixture_check(&f);
  fixture_drop(&f);
  sim_free(first);
  sim_free(second);
  checks++;
}

/* A reader is suspended after it has read the state. Its root is intact until it is reused. */
static void run_suspended_reader(void) {
  sim_disk *disk = sim_new();
  sdm_table_state state;
  sdm_node before, after;
  fixture_is_ordered = true;
  fixture f = fixture_open(sim_fs(disk), SIM_ROOT, NOW);
  fixture_fill(&f);
  sdm_table_file *file = f.table->view;
  REQUIRE(sdm_table_read_state(file, &state) == 0 && state.tree.height == 2);
  int rc = sdm_node_load(file, &state, state.tree.root, 1, &before);
  for (uint32_t i = 0; rc == 0; i++) {
    REQUIRE(i < 50 && fixture_write(&f, 100, i % 2, true) == 0);
    rc = sdm_node_load(file, &state, state.tree.root, 1, &after);
    REQUIRE(rc == SDM_TREE_STALE || (rc == 0 && after.checksum == before.checksum));
  }
  fixture_drop(&f);
  sim_free(disk);
  checks++;
}

/* All keys that exist have one value, also to the tree and the count. Returns that value. */
static uint32_t check_uniform(fixture *f) {
  uint32_t value = (uint32_t)fixture_get(f, 0), walked[KEYS] = {0};
  sdm_table_state state;
  uint64_t keys = 0;
  if (fixture_is_ordered) REQUIRE(fixture_walk(f, false, walked) == 0);
  for (uint32_t key = 0; key < KEYS; key++) {
    uint32_t expected = key * value % 3 == 1 ? 0 : value;
    REQUIRE(fixture_get(f, (int)key) == expected);
    REQUIRE(!fixture_is_ordered || walked[key] == expected);
    keys += expected != 0;
  }
  REQUIRE(sdm_table_published_state(f->table->view, &state) == 0 && state.keys == keys);
  return value;
}

static int force_rewrite(sdm_table *t, void *unused) {
  (void)unused;
  return sdm_table_force_rewrite(t);
}

static void write_version(fixture *f, uint32_t value) {
  for (long repeats = lrand48() % 12; repeats >= 0; repeats--) {
    for (uint32_t key = 0; key < KEYS; key++) {
      uint32_t last = key * value % 3 == 1 ? 0 : value;
      fixture_write(f, (uint8_t)key, repeats > 0 ? (uint32_t)lrand48() % 3 : last, false);
    }
  }
}

/* Steps of different updates alternate with appends, compactions, rewrites and crashes. */
static void run_spans(uint64_t seed) {
  sim_disk *disk = sim_new();
  uint32_t written = 1, shown = 1;
  srand48((long)seed);
  fixture_is_ordered = seed % 2;
  fixture f = fixture_open(sim_fs(disk), SIM_ROOT, NOW);
  write_version(&f, written);
  fixture_check(&f);
  for (int i = 0; i < 100; i++, checks++) {
    long choice = lrand48() % 24;
    if (choice < 4) write_version(&f, ++written);
    if (choice == 4) REQUIRE(sdm_table_step(f.table, 0, force_rewrite, NULL) >= 0);
    if (choice == 5) {
      REQUIRE(sdm_log_roll(fixture_log(&f, i % PARTITIONS), NOW, &(int64_t){0}) == 0);
      REQUIRE(sdm_topic_compact(f.topic, true, NOW, &(sdm_compact_report){0}) == 0);
    }
    if (choice == 6) {
      sim_disk *next = sim_death(disk);
      fixture_drop(&f);
      sim_free(disk);
      f = fixture_open(sim_fs(disk = next), SIM_ROOT, NOW);
    }
    REQUIRE(sdm_table_update_step(f.table, f.topic, &(sdm_table_progress){0}, 0, NOW) >= 0);
    if (!sdm_table_view(f.table)) continue; /* It crashed during a rebuild. */
    uint32_t value = check_uniform(&f);
    REQUIRE(value >= shown);
    shown = value;
  }
  fixture_check(&f);
  REQUIRE(f.table->note.code != SDM_CORRUPT);
  fixture_drop(&f);
  sim_free(disk);
}

/* A third of the histories have an ordered table, and a third convert theirs. */
static void run_history(uint64_t seed) {
  history h = {.disk = sim_new()};
  srand48((long)seed);
  fixture_is_ordered = seed % 3 == 1;
  h.f = fixture_open(sim_fs(h.disk), SIM_ROOT, NOW);
  for (int i = 0; i < 50; i++) {
    if (i == 22 && seed % 3 == 2) h.f.table->is_ordered = fixture_is_ordered = true;
    h.injected = false;
    sim_set_hook(h.disk, before_call, &h);
    REQUIRE(operate(&h.f) >= 0 || h.injected);
    sim_set_hook(h.disk, NULL, NULL);
    crash(&h);
    if (i % 10 == 9) fixture_check(&h.f);
    if (i % 10 == 4) restart(&h);
  }
  fixture_drop(&h.f);
  sim_free(h.disk);
  run_lost_tail();
}

enum { ZERO_THE_REST = 8, TRUNCATE, FAULTS };

/* Returns false past the end of the file. Faults below 8 flip that bit. */
static bool check_fault(const sim_disk *intact, size_t at, unsigned fault, bool in_use) {
  sim_disk *disk = sim_death(intact);
  fixture f = fixture_open(sim_fs(disk), SIM_ROOT, NOW);
  REQUIRE(fixture_update(&f) == 0 && f.table->build_steps == 0);
  sdm_table_file *file = f.table->file;
  uint8_t *bytes = (uint8_t *)file->page;
  size_t size = (size_t)(file->heap - bytes) + file->state.heap_used;
  if (fault < 8) bytes[at] ^= (uint8_t)(1 << fault);
  if (fault >= ZERO_THE_REST && at < size) memset(bytes + at, 0, size - at);
  if (fault == TRUNCATE) REQUIRE(sim_fs(disk)->truncate(file->file, (int64_t)at) == 0);
  if (!in_use) {
    fixture_drop(&f);
    f = fixture_open(sim_fs(disk), SIM_ROOT, NOW);
  }
  if (at % 2) fixture_check(&f);
  REQUIRE(fixture_write(&f, 1, 99, true) >= 0);
  REQUIRE(sdm_table_erase(f.topic, true, NOW) == 0);
  fixture_check(&f);
  fixture_drop(&f);
  sim_free(disk);
  checks++;
  return at < size;
}

static void run_flips(uint64_t every, bool ordered) {
  fixture_is_ordered = ordered;
  sim_disk *intact = sim_new();
  fixture f = fixture_open(sim_fs(intact), SIM_ROOT, NOW);
  fixture_fill(&f);
  fixture_drop(&f);
  uint64_t i = 0;
  while (check_fault(intact, i / 2 / FAULTS, (unsigned)(i / 2 % FAULTS), i % 2)) i += every;
  sim_free(intact);
}

int main(int argc, char **argv) {
  uint64_t seed = 1, histories = 1, every = 1;
  bool flips = false;
  const command_option options[] = {{"--seed", .number = &seed},
                                    {"--histories", .number = &histories},
                                    {"--every", .number = &every},
                                    {"--flips", .given = &flips},
                                    {0}};
  command_line(argc, argv, options, USAGE);
  if (flips) run_flips(every, false);
  if (flips) run_flips(every * 10 - 9, true); /* Its file is larger. */
  if (!flips) run_suspended_reader();
  for (uint64_t i = 0; !flips && i < histories; i++) run_history(seed + i);
  for (uint64_t i = 0; !flips && i < 2 * histories; i++) run_spans(seed + i);
  printf("tables: %llu passed, 0 failed\n", (unsigned long long)checks);
  return 0;
}
