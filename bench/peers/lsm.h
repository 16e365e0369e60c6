/* LevelDB and RocksDB have the same C API. The including file defines DB(name) for its prefix,
** and new_options(). */
#ifndef BENCH_PEERS_LSM_H
#define BENCH_PEERS_LSM_H

#include "peer.h"

static DB(t) * db;
static DB(writeoptions_t) * writing;
static DB(readoptions_t) * reading;
static DB(writebatch_t) * batch;
static char *failure;

static void open_with(const char *dir, bool durable, DB(options_t) * options) {
  DB(options_set_create_if_missing)(options, 1);
  DB(options_set_compression)(options, DB(no_compression));
  db = DB(open)(options, dir, &failure);
  if (failure) bench_fail(failure);
  DB(options_destroy)(options);
  writing = DB(writeoptions_create)();
  DB(writeoptions_set_sync)(writing, durable);
  reading = DB(readoptions_create)();
  batch = DB(writebatch_create)();
}

static void open_store(const char *dir, bool durable) { open_with(dir, durable, new_options()); }

/* This write buffer holds the whole workload, so that no table file is written. */
static void open_large(const char *dir, bool durable) {
  DB(options_t) *options = new_options();
  DB(options_set_write_buffer_size)(options, 256 << 20);
  open_with(dir, durable, options);
}

static void append(const workload *w, uint32_t first, uint32_t count) {
  char payload[PAYLOAD_MAX];
  DB(writebatch_clear)(batch);
  for (uint32_t i = first; i < first + count; i++) {
    uint64_t key = htobe64(i);
    DB(writebatch_put)(batch, (char *)&key, sizeof key, payload, make_payload(w, i, payload));
  }
  DB(write)(db, writing, batch, &failure);
  if (failure) bench_fail(failure);
}

static uint64_t scan(void) {
  DB(iterator_t) *it = DB(create_iterator)(db, reading);
  uint64_t sum = 0;
  for (DB(iter_seek_to_first)(it); DB(iter_valid)(it); DB(iter_next)(it)) {
    size_t size;
    const char *value = DB(iter_value)(it, &size);
    sum += last_byte(value, size);
  }
  DB(iter_destroy)(it);
  return sum;
}

static uint64_t get(uint32_t offset) {
  uint64_t key = htobe64(offset);
  size_t size;
  char *value = DB(get)(db, reading, (char *)&key, sizeof key, &size, &failure);
  if (failure) bench_fail(failure);
  uint64_t byte = last_byte(value, size);
  DB(free)(value);
  return byte;
}

static void close_store(void) {
  DB(writebatch_destroy)(batch);
  DB(readoptions_destroy)(reading);
  DB(writeoptions_destroy)(writing);
  DB(close)(db);
}

#endif
