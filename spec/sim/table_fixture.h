/* A store with a shared table, and the log as the oracle for its contents. */
#ifndef SPEC_SIM_TABLE_FIXTURE_H
#define SPEC_SIM_TABLE_FIXTURE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "format/deadline.h"
#include "sim/require.h"
#include "store/open.h"
#include "store/table/append.h"
#include "store/table/update.h"
#include "table/cursor.h"

enum { PARTITIONS = 2, KEYS = 256 };

static bool fixture_is_ordered; /* for the tables that are opened from now on */

typedef struct fixture {
  sdm_store *store;
  sdm_topic *topic;
  sdm_table *table;
  int64_t now;
} fixture;

static inline fixture fixture_open(sdm_fs *fs, const char *root, int64_t now) {
  sdm_setting settings[] = {
      {"partitions", {.type = SDM_VALUE_INT, .integer = PARTITIONS}},
      {"cleanup.policy", {.type = SDM_VALUE_STRING, .string = "compact,delete"}},
      {"delete.retention.ms", {.type = SDM_VALUE_INT, .integer = 0}},
      {"file.delete.delay.ms", {.type = SDM_VALUE_INT, .integer = 0}}};
  fixture f = {.now = now};
  REQUIRE(sdm_store_open_on(fs, root, &(sdm_store_options){.create = true}, now, &f.store) == 0);
  REQUIRE(sdm_topic_open(f.store, "t", &(sdm_settings){settings, 4}, now, &f.topic) == 0);
  REQUIRE(sdm_table_open(f.topic, &f.table) == 0);
  f.table->is_ordered = fixture_is_ordered;
  return f;
}

/* As if the process had crashed. */
static inline void fixture_drop(fixture *f) {
  sdm_table_free(f->table);
  sdm_topic_release(f->topic);
  sdm_store_unref(f->store);
}

static inline sdm_log *fixture_log(fixture *f, int partition) {
  sdm_log *log = NULL;
  REQUIRE(sdm_topic_log(f->topic, partition, f->now, &log) == 0);
  return log;
}

static inline int fixture_update(fixture *f) {
  sdm_table_progress progress = {0};
  int rc = SDM_TABLE_MORE;
  while (rc > 0) {
    rc = sdm_table_update_step(f->table, f->topic, &progress, SDM_TABLE_WAIT_MS, f->now);
  }
  return rc;
}

/* Every other value has a deadline, which no test reaches. */
static inline int64_t fixture_deadline(uint32_t value) {
  return value % 2 ? SDM_DEADLINE_MAX - value : 0;
}

/* The value 0 deletes the key. With `apply`, returns the result of the table's first step. */
static inline int fixture_write(fixture *f, uint8_t key, uint32_t value, bool apply) {
  sdm_table_write w = {.record = {.key = &key,
                                  .key_size = 1,
                                  .value = value ? &value : NULL,
                                  .value_size = value ? 4 : -1,
                                  .timestamp = f->now},
                       .partition = key % PARTITIONS};
  uint8_t header[SDM_DEADLINE_HEADER_MAX];
  if (fixture_deadline(value) != 0) {
    w.record.headers = header;
    w.record.headers_size = sdm_deadline_encode(header, fixture_deadline(value));
    w.record.header_count = 1;
  }
  int status = 0;
  REQUIRE((apply ? sdm_table_put(f->table, f->topic, &w, f->now, &status)
                 : sdm_table_append(f->topic, &w, f->now)) == 1);
  return status;
}

static inline uint32_t fixture_value(const sdm_table_entry *e) {
  uint32_t value;
  REQUIRE(e->value_size == sizeof value);
  memcpy(&value, e->value, sizeof value);
  REQUIRE(e->deadline == fixture_deadline(value));
  return value;
}

/* Returns the value, 0 if the key is absent, or a negative number if the table cannot say. */
static inline int64_t fixture_get(fixture *f, int key) {
  sdm_table_file *view = sdm_table_view(f->table);
  sdm_table_entry e;
  int rc = view ? sdm_table_find(view, &(uint8_t){(uint8_t)key}, 1, &e) : -1;
  return rc == 1 ? (int64_t)fixture_value(&e) : rc;
}

/* Reads all keys through the tree, and checks their order. Returns 0 or an error. */
static inline int fixture_walk(fixture *f, bool reverse, uint32_t values[KEYS]) {
  sdm_table_seek seek = {.flags = reverse ? SDM_SEEK_REVERSE : 0};
  if (f->table->retry_ms != 0) seek.flags |= SDM_SEEK_SCAN; /* A failure delays the conversion. */
  sdm_table_cursor cursor = {0};
  sdm_table_entry e;
  uint8_t last = 0;
  int rc;
  memset(values, 0, KEYS * sizeof *values);
  while ((rc = sdm_table_cursor_next(sdm_table_view(f->table), &cursor, &seek, &e)) == 1) {
    REQUIRE(e.key_size == 1 && (!seek.start.bytes || (reverse ? *e.key < last : *e.key > last)));
    last = *e.key;
    seek.start = (sdm_table_key){&last, 1};
    if (e.value_size >= 0) values[last] = fixture_value(&e);
  }
  return rc;
}

static inline void fixture_replay(fixture *f, uint32_t values[KEYS]) {
  memset(values, 0, KEYS * sizeof *values);
  for (int p = 0; p < PARTITIONS; p++) {
    sdm_log *log = fixture_log(f, p);
    sdm_reader *reader;
    sdm_record r;
    int rc;
    REQUIRE(sdm_reader_open(log, sdm_log_start(log), SDM_TO_END, 0, &reader) == 0);
    while ((rc = sdm_reader_next(reader, &r)) == 1) {
      memcpy(&values[*(const uint8_t *)r.key], r.value ? r.value : &(uint32_t){0}, 4);
    }
    REQUIRE(rc == 0);
    sdm_reader_close(reader);
  }
}

/* Updates the table and compares it with the log. A read may report corruption, but only once. */
static inline void fixture_check(fixture *f) {
  uint32_t values[KEYS];
  uint64_t keys = 0;
  sdm_table_state state;
  fixture_replay(f, values);
  REQUIRE(fixture_update(f) == 0);
  for (int key = 0; key < KEYS; key++) {
    if (fixture_get(f, key) < 0) REQUIRE(fixture_update(f) == 0);
    REQUIRE(fixture_get(f, key) == values[key]);
    keys += values[key] != 0;
  }
  for (int reverse = 0; f->table->is_ordered && reverse < 2; reverse++) {
    uint32_t walked[KEYS];
    if (fixture_walk(f, reverse, walked) != 0) {
      REQUIRE(fixture_update(f) == 0 && fixture_walk(f, reverse, walked) == 0);
    }
    REQUIRE(memcmp(walked, values, sizeof values) == 0);
  }
  REQUIRE(sdm_table_read_state(f->table->view, &state) == 0 && state.keys == keys);
}

/* A small table with overwritten and deleted keys. Its tree, if any, has two levels. */
static inline void fixture_fill(fixture *f) {
  for (uint8_t key = 200; f->table->is_ordered && key < 252; key++) fixture_write(f, key, 2, false);
  for (uint32_t i = 0; i < 20; i++) fixture_write(f, (uint8_t)(i % 12), i % 7 ? i : 0, false);
  fixture_check(f);
}

#endif
