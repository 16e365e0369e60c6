/* A store that was last open on the other architecture, whose mutexes have another size. */
#include <fcntl.h>
#include <unistd.h>

#include "inspect/status.h"
#include "store_fixture.h"

enum { FIRST_MUTEX = 40, NAME = 48, NAME_BYTES = 8, RECORDS = 7 };

static const bool IS_WIDE = SDM_SHARED_MUTEX_BYTES == 48;

/* Resizes the mutexes at the start of a page, and renames its layout (csrc/log/FORMAT.md). */
static void make_foreign(const store_fixture *f, const char *name, size_t mutexes) {
  uint8_t native[3584], foreign[sizeof native + 64] = {0};
  char path[300];
  snprintf(path, sizeof path, "%s/%s", f->root, name);
  int fd = open(path, O_RDWR);
  if (!CHECK_INT(pread(fd, native, sizeof native, 0), sizeof native)) exit(1);
  CHECK_BYTES(native + NAME, NAME_BYTES, IS_WIDE ? "MUTEX:48" : "mutex-40", NAME_BYTES);
  size_t from = FIRST_MUTEX + mutexes * SDM_SHARED_MUTEX_BYTES;
  size_t to = FIRST_MUTEX + mutexes * (IS_WIDE ? 40 : 48);
  memcpy(foreign, native, FIRST_MUTEX);
  memcpy(foreign + NAME, IS_WIDE ? "mutex-40" : "MUTEX:48", NAME_BYTES);
  memcpy(foreign + to, native + from, sizeof native - from);
  CHECK_INT(pwrite(fd, foreign, sizeof native, 0), sizeof native);
  close(fd);
}

static void write_foreign_store(store_fixture *f) {
  sdm_record r = {.timestamp = T0, .key = "k", .key_size = 1, .value = "v", .value_size = 1};
  store_open(f, (sdm_store_options){0});
  for (int i = 0; i < RECORDS; i++) must(store_append(f, &r, T0));
  atomic_store(&f->store->control->leader, 1); /* x86-64 would read it as a time. */
  store_close(f);
  make_foreign(f, "sediment.control", 2);
  make_foreign(f, "t-0/sediment.control", 3);
}

static void check_opened(bool readonly) {
  store_fixture f = {0};
  sdm_store_status store;
  int64_t end = 0;
  write_foreign_store(&f);
  store_open(&f, (sdm_store_options){.readonly = readonly});
  if (!readonly) CHECK(f.store->rebooted);
  must(sdm_log_latest(f.log, &end));
  CHECK_INT(end, RECORDS);
  sdm_log_status status = sdm_log_get_status(f.log);
  CHECK_INT(status.corrupt_batches, 0);
  CHECK_INT(status.keyless_dropped, 0);
  CHECK_INT(status.counters.records_appended, 0);
  CHECK_INT(status.counters.bytes_appended, 0);
  CHECK_INT(status.counters.bytes_deleted, 0);
  CHECK_INT(status.counters.flushes, 0);
  must(sdm_store_get_status(f.store, &store));
  CHECK_INT(store.maintained_ms, readonly ? 0 : T0);
  store_remove(&f);
}

TEST(a_reader_ignores_foreign_pages) { check_opened(true); }
TEST(a_writer_rebuilds_foreign_pages) { check_opened(false); }
