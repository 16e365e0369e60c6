#include <sqlite3.h>
#include <stdio.h>

#include "peer.h"

static sqlite3 *db;
static sqlite3_stmt *insert, *select_all, *select_one;

static void must(int rc) {
  if (rc != SQLITE_OK) bench_fail(sqlite3_errmsg(db));
}

static void execute(const char *sql) { must(sqlite3_exec(db, sql, NULL, NULL, NULL)); }

static void open_with(const char *dir, bool durable, const char *page_size) {
  char path[512];
  snprintf(path, sizeof path, "%s/db", dir);
  must(sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX,
                       NULL));
  execute(page_size);
  execute("PRAGMA locking_mode = EXCLUSIVE; PRAGMA mmap_size = 1073741824");
  execute("PRAGMA cache_size = -65536");
  execute("PRAGMA journal_mode = WAL; CREATE TABLE log (id INTEGER PRIMARY KEY, payload BLOB)");
  execute(durable ? "PRAGMA synchronous = FULL" : "PRAGMA synchronous = OFF");
  must(sqlite3_prepare_v2(db, "INSERT INTO log VALUES (?, ?)", -1, &insert, NULL));
  must(sqlite3_prepare_v2(db, "SELECT payload FROM log", -1, &select_all, NULL));
  must(sqlite3_prepare_v2(db, "SELECT payload FROM log WHERE id = ?", -1, &select_one, NULL));
}

static void open_small(const char *dir, bool durable) {
  open_with(dir, durable, "PRAGMA page_size = 1024");
}

static void open_large(const char *dir, bool durable) {
  open_with(dir, durable, "PRAGMA page_size = 16384");
}

static uint64_t run(sqlite3_stmt *statement) {
  uint64_t sum = 0;
  while (sqlite3_step(statement) == SQLITE_ROW) {
    const void *payload = sqlite3_column_blob(statement, 0);
    sum += last_byte(payload, (size_t)sqlite3_column_bytes(statement, 0));
  }
  must(sqlite3_reset(statement));
  return sum;
}

static void append(const workload *w, uint32_t first, uint32_t count) {
  static char payload[PAYLOAD_MAX];
  if (count > 1) execute("BEGIN");
  for (uint32_t i = first; i < first + count; i++) {
    must(sqlite3_bind_int64(insert, 1, i));
    must(sqlite3_bind_blob(insert, 2, payload, (int)make_payload(w, i, payload), SQLITE_STATIC));
    run(insert);
  }
  if (count > 1) execute("COMMIT");
}

static uint64_t scan(void) { return run(select_all); }

static uint64_t get(uint32_t offset) {
  must(sqlite3_bind_int64(select_one, 1, offset));
  return run(select_one);
}

static void close_store(void) {
  sqlite3_finalize(insert);
  sqlite3_finalize(select_all);
  sqlite3_finalize(select_one);
  must(sqlite3_close(db));
}

const peer SQLITE = {"SQLite", open_small, append, scan, get, close_store};
const peer SQLITE_LARGE = {"SQLite", open_large, append, scan, get, close_store};
