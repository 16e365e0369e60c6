/* The expiry sweep: beside a writer that renews a key at the worst moment, and what it rereads. */
#include "store/table/sweep.h"

#include "base/clock.h"
#include "format/deadline.h"
#include "log/journal/parts.h"
#include "store_fixture.h"
#include "table/hash_table.h"

static store_fixture f;
static bool renews;

static void append(const char *key, const char *value, int64_t deadline) {
  uint8_t header[SDM_DEADLINE_HEADER_MAX];
  sdm_record r = {.timestamp = T0, .key = key, .value = value};
  r.key_size = (int32_t)strlen(key);
  r.value_size = (int32_t)strlen(value);
  if (deadline != 0) {
    r.headers = header;
    r.headers_size = sdm_deadline_encode(header, deadline);
    r.header_count = 1;
  }
  must(store_append(&f, &r, T0));
}

int __real_sdm_table_allocate(sdm_table_file *file, uint64_t heap_bytes);
int __wrap_sdm_table_allocate(sdm_table_file *file, uint64_t heap_bytes);

/* The update that applies the expired record has already chosen where it ends. */
int __wrap_sdm_table_allocate(sdm_table_file *file, uint64_t heap_bytes) {
  if (renews) append("a", "2", 0);
  renews = false;
  return __real_sdm_table_allocate(file, heap_bytes);
}

TEST(a_key_that_is_renewed_after_the_update_gets_no_tombstone) {
  store_open(&f, (sdm_store_options){0});
  store_set(&f, "key.expiry", "true");
  append("a", "1", T0 - 1);
  append("b", "1", T0 - 1);
  renews = true;
  must(sdm_sweep_store(f.store, true, T0));

  char log[32] = "", *end = log;
  sdm_reader *reader;
  sdm_record r;
  must(sdm_reader_open(f.log, 0, SDM_TO_END, 0, &reader));
  while (end + 2 < log + sizeof log && sdm_reader_next(reader, &r) == 1) {
    *end++ = *(const char *)r.key;
    *end++ = *(r.value ? (const char *)r.value : "-");
  }
  sdm_reader_close(reader);
  CHECK_STR(log, "a1b1a2b-");
  store_remove(&f);
}

static int entries_read;

int __real_sdm_table_entry_at(sdm_table_file *file, uint64_t position, sdm_table_entry *out);
int __wrap_sdm_table_entry_at(sdm_table_file *file, uint64_t position, sdm_table_entry *out);

int __wrap_sdm_table_entry_at(sdm_table_file *file, uint64_t position, sdm_table_entry *out) {
  entries_read++;
  return __real_sdm_table_entry_at(file, position, out);
}

/* Their deadlines are first + 1 to first + count, in scattered order. */
static void append_sessions(int first, int count) {
  char key[16], value[301] = "";
  memset(value, 'v', sizeof value - 1);
  for (int i = 0; i < count; i++) {
    snprintf(key, sizeof key, "%d", first + i);
    append(key, value, T0 + first + 1 + (int64_t)i * 7919 % count);
  }
}

/* A sweeper pauses between scans, so this waits for the tombstones. */
static void expect_tombstones(sdm_sweeper *sweeper, int64_t now, int count) {
  int64_t end = sdm_log_visible_end(f.log) + count;
  for (int tries = 0; tries < 10000; tries++) {
    while (sdm_sweeper_step(sweeper, f.store, now)) continue;
    if (sdm_log_visible_end(f.log) >= end) break;
    sdm_sleep(0.001);
  }
  CHECK(sdm_log_visible_end(f.log) == end);
}

TEST(a_scan_rereads_only_entries_near_those_that_are_due_and_misses_none) {
  enum { KEYS = 10000 };
  sdm_sweeper sweeper = {0};
  store_open(&f, (sdm_store_options){0});
  store_set(&f, "key.expiry", "true");
  append_sessions(0, KEYS);
  expect_tombstones(&sweeper, T0 + 1, 1);
  entries_read = 0;
  for (int due = 2; due <= 20; due++) expect_tombstones(&sweeper, T0 + due, 1);
  CHECK(entries_read < KEYS);

  append("early", "1", T0 + 21); /* It extends a stretch that had nothing due. */
  expect_tombstones(&sweeper, T0 + 21, 2);
  append_sessions(KEYS, 2 * KEYS); /* The file is replaced as it grows, and again as it empties. */
  expect_tombstones(&sweeper, T0 + 1000, 1000 - 21);
  for (int due = 2000; due <= 3 * KEYS; due += 1000) expect_tombstones(&sweeper, T0 + due, 1000);
  sdm_sweeper_clear(&sweeper);
  store_remove(&f);
}
