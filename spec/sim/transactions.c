/* Transactions on the simulated disk: a crash at each call, also inside recovery and backups, and
** failures of calls. */
#include <inttypes.h>
#include <time.h>

#include "command.h"
#include "sim/bank.h"

static const char USAGE[] = "transactions [--seed N] [--histories N] [--verbose]\n";

#define NOW 1700000000000
#define ROOT SIM_ROOT "/store"

enum { STEPS = 50, LOSSES_PER_CALL = 3, MOST_DEPTH = 2, BUSY_TRANSFERS = 80 };

typedef struct history {
  sim_disk *disk;
  bank bank;
  ledger ledger;
  int64_t balances[HOLDERS];
  uint64_t mark;
  bool injects, has_failed, is_backing_up, is_nested, is_trimming, is_overlapping;
  int backups;
} history;

typedef struct recovery {
  history *h;
  sim_disk *disk;
  uint64_t mark;
  int depth;
} recovery;

static uint64_t deaths, losses, holes, backups, failures;
static bool verbose;

static long below(long n) { return lrand48() % n; }

/* The seed decides these too, so that a failure can be repeated. */
static int64_t uptime_ms;

ssize_t __wrap_getrandom(void *bytes, size_t size, unsigned flags);
int __wrap_clock_gettime(clockid_t clock, struct timespec *out);

ssize_t __wrap_getrandom(void *bytes, size_t size, unsigned flags) {
  (void)flags;
  for (size_t i = 0; i < size; i++) ((uint8_t *)bytes)[i] = (uint8_t)below(256);
  return (ssize_t)size;
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *out) {
  (void)clock;
  *out = (struct timespec){uptime_ms / 1000, uptime_ms % 1000 * 1000000};
  return 0;
}

static bool changes_something(sim_call c) {
  return c != SIM_READ && c != SIM_LIST && c != SIM_OPEN && c != SIM_MAP;
}

/* A power failure may tear an index, or one slot of a state file. */
static void verify(const bank *b) {
  sdm_verify_report *report;
  REQUIRE(sdm_store_verify(b->store, NULL, &report) == 0);
  for (size_t i = 0; i < report->problem_count; i++) {
    sdm_fail(SDM_CORRUPT, "%s", report->problems[i].message);
    REQUIRE(report->problems[i].harm == SDM_HARM_DERIVED ||
            strstr(report->problems[i].file, "sediment.state"));
  }
  sdm_verify_report_free(report);
}

/* ---- crashes ---- */

static void check_crash(history *h, sim_disk *disk, bool lost_power, int depth);

static sim_disk *lose_power(const sim_disk *disk) {
  return sim_power_loss(disk, (sim_profile)below(SIM_HONEST), (uint64_t)lrand48());
}

static int crash_inside(void *context, sim_call call, const char *path, size_t *partial) {
  recovery *r = context;
  (void)path, (void)partial;
  if (!changes_something(call) || !sim_changed(r->disk, &r->mark) || below(16) != 0) return 0;
  check_crash(r->h, below(3) ? lose_power(r->disk) : sim_death(r->disk), true, r->depth + 1);
  return 0;
}

static void check_crash(history *h, sim_disk *disk, bool lost_power, int depth) {
  const ledger *l = &h->ledger;
  recovery r = {h, disk, 0, depth};
  bank b;
  int token = sdm_lock_order_suspend();
  if (depth < MOST_DEPTH && below(8) == 0) sim_set_hook(disk, crash_inside, &r);
  REQUIRE(bank_open(&b, sim_fs(disk), ROOT, false, h->bank.now) == 0);
  sim_set_hook(disk, NULL, NULL);
  const audit *a = bank_audit(&b, l);
  bool keeps_all = !lost_power && !h->has_failed;
  REQUIRE(a ? a->newest >= (keeps_all ? l->committed : l->durable) : lost_power);
  REQUIRE(!a || (a->last_note >= l->durable_notes && a->plain >= l->durable_plain));
  REQUIRE(!keeps_all || (a->last_note >= l->notes - 1 && a->plain >= l->plain - 1));
  if (a && below(8) == 0) verify(&b);
  bank_drop(&b);
  sim_free(disk);
  sdm_lock_order_resume(token);
  ++*(!a ? &holes : lost_power ? &losses : &deaths);
}

static void crash(history *h) {
  /* A container may be shown a new boot id after a mere crash. */
  check_crash(h, below(2) ? sim_death(h->disk) : sim_reboot(h->disk), false, 0);
  for (int i = 0; i < LOSSES_PER_CALL; i++) check_crash(h, lose_power(h->disk), true, 0);
}

/* ---- steps ---- */

/* A step may fail only if a call has. */
static bool went(const history *h, int rc) {
  REQUIRE(rc >= 0 || h->has_failed);
  return rc >= 0;
}

static sdm_record record_of(const history *h, const uint8_t *key, entry e, uint8_t *value) {
  static const int32_t SIZES[] = {16, 16, 16, 16, 40, 40, 200, 900, 900, 30000};
  memcpy(value, &e, sizeof e);
  int32_t size = SIZES[below(below(4) ? 9 : 10)];
  return (sdm_record){
      .key = key, .key_size = 1, .value = value, .value_size = size, .timestamp = h->bank.now};
}

static void add(history *h, sdm_transaction *tx, int topic, int key, entry e, int32_t partition) {
  static uint8_t value[30000];
  uint8_t byte = (uint8_t)key;
  sdm_record r = record_of(h, &byte, e, value);
  REQUIRE(sdm_transaction_add(tx, h->bank.topics[topic], &r, partition, true, h->bank.now) == 0);
}

/* Enough filler that the part bypasses the journal. */
static void add_bulk(history *h, sdm_transaction *tx, int32_t partition) {
  static const uint8_t FILLER[30000];
  sdm_record r = {.key = FILLER, .key_size = 1, .value = FILLER, .value_size = sizeof FILLER};
  for (int i = 0; i < 9; i++) {
    REQUIRE(sdm_transaction_add(tx, h->bank.topics[EVENTS], &r, partition, true, h->bank.now) == 0);
  }
}

static int read_note(history *h, sdm_transaction *tx) {
  sdm_topic *notes = h->bank.topics[NOTES];
  sdm_log *log;
  int64_t end = 0;
  int rc = sdm_topic_log(notes, 0, h->bank.now, &log);
  if (rc == 0) rc = sdm_log_latest(log, &end);
  if (rc == 0) rc = sdm_transaction_read_from(tx, notes, &end, 1, (uint64_t)sdm_log_start(log));
  return rc < 0 ? rc : sdm_transaction_read(tx, notes, "", 1, SDM_ANY_PARTITION, &(sdm_record){0});
}

static void pay(history *h) {
  ledger *l = &h->ledger;
  sdm_transaction *tx;
  int64_t serial = l->committed + 1;
  transfer t = {(int)below(HOLDERS), 0, 1 + below(100), below(2) ? l->notes : 0};
  t.to = (t.from + 1 + (int)below(HOLDERS - 1)) % HOLDERS;
  REQUIRE(sdm_transaction_new(h->bank.store, &tx) == 0);
  l->transfers[l->begun = serial] = t;
  add(h, tx, ACCOUNTS, t.from, (entry){serial, h->balances[t.from] - t.amount}, SDM_ANY_PARTITION);
  add(h, tx, ACCOUNTS, t.to, (entry){serial, h->balances[t.to] + t.amount}, SDM_ANY_PARTITION);
  add(h, tx, EVENTS, t.from, (entry){serial, t.note}, (int32_t)(serial % 2));
  if (below(40) == 0) add_bulk(h, tx, (int32_t)(serial % 2));
  int rc = t.note > 0 ? read_note(h, tx) : 0;
  while (rc >= 0 && (rc = sdm_transaction_commit(tx, h->bank.now)) == SDM_COMMIT_FLUSH &&
         !h->is_overlapping) {
    rc = sdm_journal_flush(h->bank.store);
  }
  if (went(h, rc) && rc != SDM_COMMIT_FLUSH) {
    REQUIRE(rc == SDM_COMMIT_DONE);
    l->committed = serial;
    h->balances[t.from] -= t.amount;
    h->balances[t.to] += t.amount;
    if (!h->is_overlapping && below(3) == 0 && went(h, sdm_transaction_sync(tx)))
      l->durable = serial;
  }
  l->begun = l->committed;
  sdm_transaction_free(tx);
}

static void append_plain(history *h, int topic) {
  static uint8_t value[30000];
  ledger *l = &h->ledger;
  int64_t *count = topic == NOTES ? &l->notes : &l->plain, offset;
  uint8_t key = 0;
  ++*count;
  sdm_record r = record_of(h, &key, (entry){topic == NOTES ? *count : -*count, 0}, value);
  r.value_size = sizeof(entry);
  sdm_topic *t = h->bank.topics[topic];
  sdm_log *log;
  if (!went(h, sdm_topic_append(t, &r, 0, 0, h->bank.now, &offset, &(int32_t){0}))) {
    --*count;
  } else if (!h->is_overlapping && below(3) == 0 &&
             went(h, sdm_topic_log(t, 0, h->bank.now, &log)) &&
             went(h, sdm_log_flush(log, h->bank.now, &offset))) {
    *(topic == NOTES ? &l->durable_notes : &l->durable_plain) = *count;
  }
}

static void clean(history *h) {
  bank *b = &h->bank;
  sdm_log *log;
  int64_t end = 0;
  int topic = (int)below(2);
  int32_t p = topic == EVENTS ? 1 : (int32_t)below(sdm_topic_partitions(b->topics[ACCOUNTS]));
  if (!went(h, sdm_topic_log(b->topics[topic], p, b->now, &log))) return;
  if (below(2) && !went(h, sdm_log_roll(log, b->now, &end))) return;
  if (topic == ACCOUNTS) {
    went(h, sdm_topic_compact(b->topics[topic], true, b->now, &(sdm_compact_report){0}));
  } else if (went(h, sdm_log_latest(log, &end))) {
    went(h, sdm_log_delete_records(log, end - below(end + 1) / 2, b->now, &end));
    went(h, sdm_topic_retain(b->topics[topic], b->now, &(sdm_retain_report){0}));
  }
}

static void add_partition(history *h) {
  sdm_topic *t = h->bank.topics[ACCOUNTS];
  sdm_setting more = {"partitions", {.type = SDM_VALUE_INT, .integer = MOST_PARTITIONS}};
  went(h, sdm_topic_alter(t, &(sdm_settings){&more, 1}, NULL, 0, h->bank.now));
}

static void back_up(history *h) {
  char path[64];
  bank copy, reader = {0};
  int64_t committed = h->ledger.committed;
  snprintf(path, sizeof path, SIM_ROOT "/backup%d", h->backups++);
  h->is_backing_up = true;
  int rc = sdm_store_backup(h->bank.store, path, h->bank.now);
  h->is_backing_up = false;
  bank_drop(&reader);
  if (!went(h, rc)) return;
  sim_disk *disk = lose_power(h->disk);
  REQUIRE(bank_open(&copy, sim_fs(disk), path, below(2), h->bank.now) == 0);
  const audit *a = bank_audit(&copy, &h->ledger);
  REQUIRE(a && a->newest >= committed);
  verify(&copy);
  bank_drop(&copy);
  sim_free(disk);
  backups++;
}

static void trim(history *h, sdm_journal_trim how) {
  h->is_trimming = true;
  went(h, sdm_journal_maintain(h->bank.store, how));
  h->is_trimming = false;
}

/* Other writers continue while a checkpoint waits for the disk, except that they cannot flush. */
static void overlap(history *h) {
  int token = sdm_lock_order_suspend();
  h->is_overlapping = true;
  if (below(3) == 0) append_plain(h, below(2) ? NOTES : EVENTS);
  if (h->ledger.committed < BUSY_TRANSFERS) pay(h);
  h->is_overlapping = false;
  sdm_lock_order_resume(token);
}

static int before_call(void *context, sim_call call, const char *path, size_t *partial) {
  history *h = context;
  if (h->is_nested || !changes_something(call)) return 0;
  if (verbose) printf("    %s %s\n", sim_call_name(call), path);
  if (h->is_backing_up && strstr(path, "/backup")) { /* Other writers go on during a backup. */
    int token = sdm_lock_order_suspend();
    h->is_nested = true;
    long choice = below(60);
    if (choice < 6 && h->ledger.committed < BUSY_TRANSFERS) pay(h);
    if (choice == 6) clean(h);
    if (choice == 7 && below(10) == 0) add_partition(h);
    h->is_nested = false;
    sdm_lock_order_resume(token);
    return 0;
  }
  bool syncs_journal = call == SIM_SYNC ? strstr(path, "journal") != NULL
                                        : call == SIM_SYNC_DIR && strcmp(path, ROOT) == 0;
  if (h->is_trimming && !h->is_overlapping && syncs_journal) overlap(h);
  if (sim_changed(h->disk, &h->mark)) crash(h);
  if (!h->injects || below(60) != 0) return 0;
  h->has_failed = true;
  failures++;
  if (call == SIM_WRITE) *partial = (size_t)below(30);
  return sdm_fail(below(2) ? SDM_DISK_FULL : SDM_IO, "injected");
}

/* The history goes on from whatever has survived. */
static void restart(history *h) {
  ledger *l = &h->ledger;
  long how = below(3);
  bank_release(&h->bank);
  if (how == 0 && went(h, sdm_store_close_on(h->bank.store, h->bank.now)))
    l->durable = l->committed;
  sim_set_hook(h->disk, NULL, NULL);
  sim_disk *disk =
      how == 2 ? sim_power_loss(h->disk, SIM_PREFIX, (uint64_t)lrand48()) : sim_death(h->disk);
  if (how != 0) sdm_store_unref(h->bank.store);
  sim_free(h->disk);
  h->disk = disk;
  h->mark = 0;
  REQUIRE(bank_open(&h->bank, sim_fs(disk), ROOT, false, h->bank.now) == 0);
  const audit *a = bank_audit(&h->bank, l);
  REQUIRE(a && a->newest >= (how == 2 || h->has_failed ? l->durable : l->committed));
  l->begun = l->committed = a->newest;
  l->notes = a->last_note;
  l->plain = a->plain;
  for (int i = 0; i < HOLDERS; i++) h->balances[i] = a->balances[i].amount;
  h->has_failed = h->has_failed && how != 2;
  sim_set_hook(h->disk, before_call, h);
}

static void step(history *h) {
  long choice = below(100);
  h->bank.now += below(20);
  uptime_ms += below(5) ? 1 : 40000; /* Some partitions become idle. */
  if (verbose) printf("step %ld\n", choice);
  if (choice < 55)
    pay(h);
  else if (choice < 65)
    append_plain(h, NOTES);
  else if (choice < 73)
    append_plain(h, EVENTS);
  else if (choice < 84)
    clean(h);
  else if (choice < 88)
    trim(h, SDM_TRIM_NOW);
  else if (choice < 91)
    trim(h, SDM_TRIM_RELEASE);
  else if (choice < 92)
    add_partition(h);
  else if (choice < 95)
    back_up(h);
  else
    restart(h);
  if (h->has_failed && below(4) == 0) restart(h);
}

static void create(history *h) {
  static const int64_t PARTITIONS[TOPICS] = {2, 2, 1};
  sdm_store *s;
  REQUIRE(sdm_store_open_on(sim_fs(h->disk), ROOT, &(sdm_store_options){.create = true}, NOW, &s) ==
          0);
  for (int i = 0; i < TOPICS; i++) {
    sdm_topic *t;
    sdm_setting settings[] = {
        {"partitions", {.type = SDM_VALUE_INT, .integer = PARTITIONS[i]}},
        {"cleanup.policy",
         {.type = SDM_VALUE_STRING, .string = i == ACCOUNTS ? "compact" : "delete"}},
        {"segment.bytes", {.type = SDM_VALUE_INT, .integer = below(2) ? 31000 : 200000}},
        {"file.delete.delay.ms", {.type = SDM_VALUE_INT, .integer = 0}}};
    REQUIRE(sdm_topic_open(s, TOPIC_NAMES[i], &(sdm_settings){settings, 4}, NOW, &t) == 0);
    sdm_topic_release(t);
  }
  REQUIRE(sdm_store_close_on(s, NOW) == 0);
}

static void run_history(uint64_t seed) {
  static history h;
  srand48((long)seed);
  uptime_ms = 1000;
  h = (history){.disk = sim_new(), .injects = seed % 3 == 0};
  create(&h);
  REQUIRE(bank_open(&h.bank, sim_fs(h.disk), ROOT, false, NOW) == 0);
  sim_set_hook(h.disk, before_call, &h);
  for (int i = 0; i < STEPS; i++) {
    step(&h);
    crash(&h);
  }
  sim_set_hook(h.disk, NULL, NULL);
  bank_drop(&h.bank);
  sim_free(h.disk);
}

int main(int argc, char **argv) {
  uint64_t seed = 1, histories = 1;
  const command_option options[] = {{"--seed", .number = &seed},
                                    {"--histories", .number = &histories},
                                    {"--verbose", .given = &verbose},
                                    {0}};
  command_line(argc, argv, options, USAGE);
  for (uint64_t i = 0; i < histories; i++) {
    if (histories > 1) printf("seed %" PRIu64 "\n", seed + i);
    run_history(seed + i);
  }
  printf("%llu power failures (and %llu that tore a plain batch), %llu kills, %llu failed calls, "
         "%llu backups\n",
         (unsigned long long)losses, (unsigned long long)holes, (unsigned long long)deaths,
         (unsigned long long)failures, (unsigned long long)backups);
  printf("transactions: %" PRIu64 " passed, 0 failed\n", losses + deaths + backups);
  return 0;
}
