/* The expiry sweep, beside a writer that renews a key at the worst moment. */
#include "store/table/sweep.h"

#include "format/deadline.h"
#include "store_fixture.h"
#include "table/table_file.h"

static store_fixture f;
static bool renews;

static void append(const char *key, const char *value, int64_t deadline) {
  uint8_t header[SDM_DEADLINE_HEADER_MAX];
  sdm_record r = {.timestamp = T0, .key = key, .key_size = 1, .value = value, .value_size = 1};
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
