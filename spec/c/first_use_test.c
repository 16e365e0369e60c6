/* Creating and first using partitions takes few syncs, and survives a power failure at any call. */
#include "journal/journal.h"
#include "sim/disk.h"
#include "store/open.h"
#include "store/table/sweep.h"
#include "store/transaction/transaction.h"
#include "store_fixture.h"

static const sdm_record RECORD = {.timestamp = T0, .key = "k", .key_size = 1, .value = ""};
static int syncs;

static int count_sync(void *context, sim_call call, const char *path, size_t *partial) {
  (void)context, (void)path, (void)partial;
  syncs += call == SIM_SYNC || call == SIM_SYNC_DIR;
  return 0;
}

#define CHECK_SYNCS(call, expected) (syncs = 0, (void)(call), (void)CHECK_INT(syncs, expected))

static sdm_store *open_store(sim_disk *d, bool readonly) {
  sdm_store *s;
  must(sdm_store_open_on(sim_fs(d), SIM_ROOT,
                         &(sdm_store_options){.create = !readonly, .readonly = readonly}, T0, &s));
  return s;
}

static sdm_topic *open_topic(sdm_store *s, const char *name, int partitions) {
  sdm_setting count = {"partitions", {.type = SDM_VALUE_INT, .integer = partitions}};
  sdm_topic *t;
  must(sdm_topic_open(s, name, &(sdm_settings){&count, 1}, T0, &t));
  return t;
}

static int64_t append(sdm_topic *t, int32_t partition, unsigned flags) {
  int64_t offset;
  must(sdm_topic_append(t, &RECORD, partition, flags, T0, &offset, &partition));
  return offset;
}

static void commit_first(sdm_topic *t, int32_t partition) {
  sdm_transaction *tx;
  must(sdm_transaction_new(t->store, &tx));
  must(sdm_transaction_add(tx, t, &RECORD, partition, true, T0));
  for (int rc = SDM_COMMIT_FLUSH; rc != SDM_COMMIT_DONE;) {
    CHECK_SYNCS(must(rc = sdm_transaction_commit(tx, T0)), 0);
    if (rc == SDM_COMMIT_FLUSH) must(sdm_journal_flush(t->store));
  }
  sdm_transaction_free(tx);
}

TEST(the_syncs_of_first_uses_do_not_grow_with_the_partitions) {
  for (int count = 1; count <= 64; count *= 64) {
    sim_disk *d = sim_new();
    sdm_store *s = open_store(d, false);
    sdm_topic *t;
    int64_t offset;
    sim_set_hook(d, count_sync, NULL);
    CHECK_SYNCS(sdm_topic_release(open_topic(s, "first", count)), 7);
    CHECK_SYNCS(sdm_topic_release(open_topic(s, "t", count)), 7);
    CHECK_SYNCS(sdm_topic_release(open_topic(s, "t", 3 * count)), 7);
    for (int opening = 0; opening < 2; opening++) {
      CHECK_SYNCS(t = open_topic(s, "t", 3 * count), 0);
      CHECK_SYNCS(append(t, 0, 0), 1);
      CHECK_SYNCS(append(t, 0, 0), 0);
      CHECK_SYNCS(must(sdm_log_roll(t->logs[0], T0, &offset)), 0);
      CHECK_SYNCS(must(sdm_topic_append_batch(t, &RECORD, 1, count, SDM_CODEC_NONE, 0, T0, &offset,
                                              &offset, &(int32_t){0})),
                  1);
      commit_first(t, 2 * count);
      sdm_topic_release(t);
      must(sdm_store_close_on(s, T0));
      CHECK_SYNCS(s = open_store(d, false), 0);
    }
    sdm_store_unref(s);
    sim_free(d);
  }
}

TEST(later_appends_sync_only_to_reserve_offsets_or_to_enable_expiry) {
  sim_disk *d = sim_new();
  sdm_store *s = open_store(d, false);
  sdm_topic *t = open_topic(s, "t", 1);
  append(t, 0, 0);
  sim_set_hook(d, count_sync, NULL);
  CHECK_SYNCS(must(sdm_sweep_enable(t, T0)), 2);
  CHECK_SYNCS(must(sdm_sweep_enable(t, T0)), 0);
  for (int64_t left = t->logs[0]->control->reserved_end - 1; left > 0; left--) append(t, 0, 0);
  CHECK_INT(syncs, 0);
  CHECK_SYNCS(append(t, 0, 0), 1);
  sdm_topic_release(t);
  sdm_store_unref(s);
  sim_free(d);
}

enum { PARTITIONS = 4, LOSSES = 3 * SIM_HONEST };

typedef struct progress {
  sim_disk *disk;
  uint64_t mark;
  bool is_created, has_appended, has_flushed, has_journal;
} progress;

static void check_readable(sim_disk *d) {
  sdm_store *s = open_store(d, true);
  sdm_topic *t = NULL;
  /* Only a writer can recreate an empty segment. */
  if (sdm_topic_open(s, "t", NULL, T0, &t) < 0) CHECK(strstr(sdm_errmsg(), "has no segments"));
  sdm_topic_release(t);
  sdm_store_unref(s);
}

static void check_loss(const progress *p, sim_disk *d) {
  if (p->is_created && !p->has_journal) check_readable(d);
  sdm_store *s = open_store(d, false);
  sdm_topic *t = open_topic(s, "t", PARTITIONS);
  CHECK_INT(append(t, 0, 0), 0);
  CHECK(append(t, 1, 0) > 0 || !p->has_appended);
  if (p->has_flushed) CHECK_INT(t->logs[1]->control->corrupt_batches, 0);
  append(t, 3, 0);
  CHECK_INT(t->logs[3]->control->corrupt_batches, 0);
  if (p->has_flushed) CHECK_INT(sdm_log_start(t->logs[1]), 0);
  CHECK_INT(sdm_fs_info_in(sim_fs(d), SIM_ROOT, "sediment.creating", &(sdm_file_info){0}),
            SDM_NOT_FOUND);
  sdm_topic_release(t);
  sdm_store_unref(s);
  sim_free(d);
}

static void lose_power(const progress *p, uint64_t times) {
  int token = sdm_lock_order_suspend();
  for (uint64_t i = 0; i < times; i++) {
    check_loss(p, sim_power_loss(p->disk, (sim_profile)(i % SIM_HONEST), p->mark * times + i));
  }
  sdm_lock_order_resume(token);
}

static int before_call(void *context, sim_call call, const char *path, size_t *partial) {
  progress *p = context;
  (void)call, (void)path, (void)partial;
  if (sim_changed(p->disk, &p->mark)) lose_power(p, LOSSES);
  return 0;
}

TEST(a_power_failure_blocks_no_name_and_reuses_no_offset) {
  progress p = {.disk = sim_new()};
  sdm_store *s = open_store(p.disk, false);
  sim_set_hook(p.disk, before_call, &p);
  sdm_topic *t = open_topic(s, "t", PARTITIONS);
  p.is_created = true;
  append(t, 1, 0);
  p.has_appended = true;
  must(sdm_topic_append_batch(t, &RECORD, 1, 3, SDM_CODEC_NONE, 0, T0, &(int64_t){0}, &(int64_t){0},
                              &(int32_t){0}));
  lose_power(&p, 100);
  append(t, 1, SDM_SYNC);
  p.has_flushed = p.has_journal = true;
  commit_first(t, 2);
  sim_set_hook(p.disk, NULL, NULL);
  sdm_topic_release(t);
  sdm_store_unref(s);
  sim_free(p.disk);
}

TEST(closing_gives_each_partition_its_own_metadata_and_survives_a_power_failure) {
  progress p = {.disk = sim_new(), .is_created = true};
  sdm_store *s = open_store(p.disk, false);
  sdm_topic_release(open_topic(s, "t", PARTITIONS));
  sim_set_hook(p.disk, before_call, &p);
  must(sdm_store_close_on(s, T0));
  sim_set_hook(p.disk, NULL, NULL);
  for (int i = 0; i < PARTITIONS; i++) {
    char name[64];
    sdm_file_info info;
    snprintf(name, sizeof name, "t-%d/partition.metadata", i);
    must(sdm_fs_info_in(sim_fs(p.disk), SIM_ROOT, name, &info));
    CHECK_INT(info.links, 1);
  }
  sim_free(p.disk);
}
