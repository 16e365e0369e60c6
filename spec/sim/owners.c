/* Two stores compete for one tier on the simulated disk. Either is paused at a random call into
** the tier while the other claims, uploads and deletes, and then goes on. */
#include <string.h>

#include "command.h"
#include "sim/disk.h"
#include "sim/require.h"
#include "store/open.h"
#include "tier/tier.h"

static const char USAGE[] = "owners [--seed N] [--histories N]   two stores compete for a tier\n";

#define TIER SIM_ROOT "/tier"
#define NOW 1700000000000
#define SETTING(name, value) ((sdm_setting){name, {.type = SDM_VALUE_STRING, .string = (value)}})

enum { RECORDS_MAX = 2000, STEPS = 14 };

typedef struct entry {
  int64_t offset, value; /* Values are unique in a history. */
} entry;

typedef struct rival {
  sdm_store *store;
  sdm_topic *topic;
  sdm_log *log;
  entry entries[RECORDS_MAX];
  size_t count;
  int64_t start;   /* it has deleted, or a claim has reported discarding, the records before */
  bool is_damaged; /* a claim has reported missing segments */
  bool is_unsure;  /* a forced claim has failed, and a round may finish it */
} rival;

typedef struct history {
  sim_disk *disk;
  rival rivals[2];
  int running;   /* the rival whose call the hook sees */
  long pause_at; /* counts down to the pause */
  bool fails;    /* the paused call then fails */
  bool has_failed;
  int64_t values;
} history;

static uint64_t checks;

/* Writers' ids break ties, so the seed must decide them too. */
static unsigned short id_state[3];

ssize_t __wrap_getrandom(void *bytes, size_t size, unsigned flags);

ssize_t __wrap_getrandom(void *bytes, size_t size, unsigned flags) {
  (void)flags;
  for (size_t i = 0; i < size; i++) ((uint8_t *)bytes)[i] = (uint8_t)(nrand48(id_state) >> 16);
  return (ssize_t)size;
}

static void open_rival(sim_disk *disk, const char *root, rival *r) {
  REQUIRE(sdm_store_open_on(sim_fs(disk), root, &(sdm_store_options){0}, NOW, &r->store) == 0);
  REQUIRE(sdm_topic_open(r->store, "t", NULL, NOW, &r->topic) == 0);
  REQUIRE(sdm_topic_log(r->topic, 0, NOW, &r->log) == 0);
}

static void drop(rival *r) {
  sdm_topic_release(r->topic);
  sdm_store_unref(r->store);
}

static int64_t start_of(const rival *r) {
  int64_t start = 0;
  REQUIRE(sdm_log_earliest(r->log, &start) == 0);
  return start;
}

/* Returns how many of the model's entries it has passed, or -1 if the log has anything else. */
static long compare(const rival *actual, const rival *model) {
  sdm_reader *reader;
  sdm_record r;
  int64_t start = start_of(actual);
  size_t i = 0;
  int rc;
  while (i < model->count && model->entries[i].offset < start) i++;
  REQUIRE(sdm_reader_open(actual->log, start, SDM_TO_END, 0, &reader) == 0);
  for (; (rc = sdm_reader_next(reader, &r)) == 1 && i < model->count; i++) {
    const entry *e = &model->entries[i];
    if (r.offset != e->offset || memcmp(r.value, &e->value, sizeof e->value) != 0) break;
  }
  sdm_reader_close(reader);
  return rc == 0 ? (long)i : -1;
}

/* A restore has the history of one rival. With `whole`, that rival has uploaded all of it. */
static void check_restore(const history *h, bool whole) {
  static rival restored;
  sdm_buf report = SDM_BUF_INIT;
  const rival *a = &h->rivals[0], *b = &h->rivals[1];
  if (a->is_damaged || b->is_damaged || a->is_unsure || b->is_unsure) return;
  sim_disk *disk = sim_death(h->disk);
  const char *root = SIM_ROOT "/restored";
  REQUIRE(sdm_tier_restore(sim_fs(disk), "file://" TIER, root, &(sdm_settings){0}, &report) == 0);
  REQUIRE(report.size > 0 && ((sdm_restored_partition *)(void *)report.data)->missing == 0);
  open_rival(disk, root, &restored);
  long of_a = compare(&restored, a), of_b = compare(&restored, b);
  REQUIRE(whole ? of_a == (long)a->count || of_b == (long)b->count : of_a >= 0 || of_b >= 0);
  drop(&restored);
  sdm_buf_free(&report);
  sim_free(disk);
  checks++;
}

static bool maintain(rival *r) {
  sdm_maintain_report report = {0};
  REQUIRE(sdm_store_maintain(r->store, NOW, &report) == 0);
  REQUIRE(report.failed == 0 || !strstr(sdm_errmsg(), "after its upload")); /* It is fenced. */
  return report.failed == 0;
}

static void append(history *h, rival *r) {
  for (long n = lrand48() % 3; n >= 0 && r->count < RECORDS_MAX; n--) {
    entry *e = &r->entries[r->count++];
    e->value = ++h->values;
    sdm_record record = {.key_size = -1, .value = &e->value, .value_size = 8, .timestamp = NOW};
    REQUIRE(sdm_topic_append(r->topic, &record, 0, 0, NOW, &e->offset, &(int32_t){0}) == 0);
    if (n == 0 || lrand48() % 2) REQUIRE(sdm_log_roll(r->log, NOW, &(int64_t){0}) == 0);
  }
}

static void delete_records(rival *r) {
  int64_t offset = r->entries[(size_t)lrand48() % r->count].offset;
  if (offset <= start_of(r)) return;
  REQUIRE(sdm_log_delete_records(r->log, offset, NOW, &(int64_t){0}) == 0);
  r->start = offset;
}

static void claim(rival *r, bool force) {
  sdm_claim_report report;
  bool was_unsure = r->is_unsure;
  r->is_unsure |= force;
  if (sdm_tier_claim(r->store, force, NOW, &report) != 0) return;
  REQUIRE(force || was_unsure || r->is_damaged || (report.discarded == 0 && report.missing == 0));
  int64_t start = start_of(r), skipped = 0;
  for (size_t i = 0; i < r->count; i++) {
    skipped += r->entries[i].offset >= r->start && r->entries[i].offset < start;
  }
  REQUIRE(skipped <= report.discarded || was_unsure);
  r->start = start;
  r->is_damaged |= report.missing > 0;
  r->is_unsure = false;
}

static void act(history *h, rival *r) {
  long choice = lrand48() % 10;
  if (choice < 4) append(h, r);
  if (choice == 4 || choice == 5) delete_records(r);
  if (choice < 7) maintain(r);
  if (choice >= 7) claim(r, choice > 7);
}

static int before_call(void *context, sim_call call, const char *path, size_t *partial) {
  history *h = context;
  (void)call, (void)partial;
  if (strncmp(path, TIER, strlen(TIER)) != 0 || h->pause_at-- != 0) return 0;
  check_restore(h, false);
  for (long n = lrand48() % 4; n >= 0; n--) act(h, &h->rivals[1 - h->running]);
  h->has_failed |= h->fails;
  return h->fails ? sdm_fail(SDM_IO, "injected") : 0;
}

/* Returns whether the rival is the owner, which must then have all of its records. */
static bool check_rival(rival *r) {
  sdm_tier_status status;
  sdm_verify_report *report;
  REQUIRE(sdm_tier_get_status(r->store, &status) == 0);
  if (strcmp(status.role, "owner") != 0 || !maintain(r)) return false;
  if (r->is_damaged || r->is_unsure) return true;
  REQUIRE(start_of(r) == r->start && compare(r, r) == (long)r->count);
  REQUIRE(sdm_store_verify(r->store, NULL, &report) == 0);
  if (report->problem_count > 0) sdm_fail(SDM_CORRUPT, "%s", report->problems[0].message);
  REQUIRE(report->problem_count == 0);
  sdm_verify_report_free(report);
  checks++;
  return true;
}

static void create(history *h, bool restores) {
  const char *first = SIM_ROOT "/first", *second = SIM_ROOT "/second";
  sdm_setting url = SETTING("remote.storage.url", "file://" TIER);
  sdm_setting configs[] = {SETTING("remote.storage.enable", "true"), SETTING("retention.ms", "-1"),
                           SETTING("local.retention.bytes", lrand48() % 3 ? "0" : "200")};
  sdm_store_options options = {.create = true, .options = {&url, 1}};
  sdm_buf report = SDM_BUF_INIT;
  sdm_fs *fs = sim_fs(h->disk);
  rival *a = &h->rivals[0];
  REQUIRE(sdm_store_open_on(fs, first, &options, NOW, &a->store) == 0);
  REQUIRE(sdm_topic_open(a->store, "t", &(sdm_settings){configs, 3}, NOW, &a->topic) == 0);
  REQUIRE(sdm_topic_log(a->topic, 0, NOW, &a->log) == 0);
  for (int i = 0; i < 3; i++) append(h, a);
  REQUIRE(maintain(a));
  REQUIRE(0 == (restores ? sdm_tier_restore(fs, "file://" TIER, second, &(sdm_settings){0}, &report)
                         : sdm_store_backup(a->store, second, NOW)));
  h->rivals[1] = *a;
  open_rival(h->disk, second, &h->rivals[1]);
  sdm_buf_free(&report);
}

static void run_history(uint64_t seed) {
  static history h;
  h = (history){.disk = sim_new()};
  srand48((long)seed);
  for (int i = 0; i < 3; i++) id_state[i] = (unsigned short)(seed >> 16 * (2 - i));
  create(&h, seed % 2);
  for (int step = 0; step < STEPS; step++) {
    h.running = (int)(lrand48() % 2);
    h.pause_at = lrand48() % (lrand48() % 2 ? 60 : 250);
    h.fails = lrand48() % 6 == 0;
    sim_set_hook(h.disk, before_call, &h);
    act(&h, &h.rivals[h.running]);
    sim_set_hook(h.disk, NULL, NULL);
    int owners = check_rival(&h.rivals[0]) + check_rival(&h.rivals[1]);
    REQUIRE(owners == 1 || (owners == 0 && h.has_failed));
    check_restore(&h, owners == 1);
  }
  drop(&h.rivals[0]);
  drop(&h.rivals[1]);
  sim_free(h.disk);
}

int main(int argc, char **argv) {
  uint64_t seed = 1, histories = 1;
  const command_option options[] = {
      {"--seed", .number = &seed}, {"--histories", .number = &histories}, {0}};
  command_line(argc, argv, options, USAGE);
  for (uint64_t i = 0; i < histories; i++) run_history(seed + i);
  printf("owners: %llu passed, 0 failed\n", (unsigned long long)checks);
  return 0;
}
