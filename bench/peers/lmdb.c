#include <lmdb.h>

#include "peer.h"

static MDB_env *env;
static MDB_dbi dbi;
static MDB_txn *reading; /* renewed for each read */

static void must(int rc) {
  if (rc != 0) bench_fail(mdb_strerror(rc));
}

static MDB_txn *begin(unsigned flags) {
  MDB_txn *txn;
  must(mdb_txn_begin(env, NULL, flags, &txn));
  return txn;
}

static void open_with(const char *dir, bool durable, unsigned flags) {
  must(mdb_env_create(&env));
  must(mdb_env_set_mapsize(env, (size_t)1 << 30));
  must(mdb_env_open(env, dir, flags | MDB_NOTLS | (durable ? 0 : MDB_NOSYNC), 0644));
  MDB_txn *txn = begin(0);
  must(mdb_dbi_open(txn, NULL, MDB_INTEGERKEY, &dbi));
  must(mdb_txn_commit(txn));
  reading = begin(MDB_RDONLY);
  mdb_txn_reset(reading);
}

static void open_store(const char *dir, bool durable) { open_with(dir, durable, 0); }

/* With a writable map, a commit that is not synced needs no system call. */
static void open_mapped(const char *dir, bool durable) { open_with(dir, durable, MDB_WRITEMAP); }

static void append(const workload *w, uint32_t first, uint32_t count) {
  char payload[PAYLOAD_MAX];
  MDB_txn *txn = begin(0);
  MDB_cursor *cursor;
  must(mdb_cursor_open(txn, dbi, &cursor));
  for (size_t i = first; i < first + count; i++) {
    MDB_val key = {sizeof i, &i}, value = {make_payload(w, (uint32_t)i, payload), payload};
    must(mdb_cursor_put(cursor, &key, &value, MDB_APPEND));
  }
  must(mdb_txn_commit(txn));
}

static uint64_t scan(void) {
  MDB_txn *txn = begin(MDB_RDONLY);
  MDB_cursor *cursor;
  MDB_val key, value;
  uint64_t sum = 0;
  must(mdb_cursor_open(txn, dbi, &cursor));
  while (mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == 0)
    sum += last_byte(value.mv_data, value.mv_size);
  mdb_cursor_close(cursor);
  mdb_txn_abort(txn);
  return sum;
}

static uint64_t get(uint32_t offset) {
  must(mdb_txn_renew(reading));
  MDB_val key = {sizeof(size_t), &(size_t){offset}}, value;
  must(mdb_get(reading, dbi, &key, &value));
  uint64_t byte = last_byte(value.mv_data, value.mv_size);
  mdb_txn_reset(reading);
  return byte;
}

static void close_store(void) {
  mdb_txn_abort(reading);
  mdb_env_close(env);
}

const peer LMDB = {"LMDB", open_store, append, scan, get, close_store};
const peer LMDB_WRITEMAP = {"LMDB", open_mapped, append, scan, get, close_store};
