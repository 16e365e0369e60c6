#include "sediment.h"

#include "base/clock.h"
#include "peer.h"

static sdm_store *store;
static sdm_topic *topic;
static sdm_log *partition;
static unsigned flags;

static int must(int rc) {
  if (rc < 0) bench_fail(sdm_errmsg());
  return rc;
}

static void open_store(const char *dir, bool durable) {
  sdm_store_options options = {.create = true, .background = true, .wall_clock = true};
  must(sdm_store_open(dir, &options, sdm_wall_ms(), &store));
  must(sdm_topic_open(store, "t", &(sdm_settings){0}, sdm_wall_ms(), &topic));
  must(sdm_topic_log(topic, 0, sdm_wall_ms(), &partition));
  flags = durable ? SDM_SYNC : 0;
}

static void append(const workload *w, uint32_t first, uint32_t count) {
  static sdm_record records[BATCH];
  int64_t now = sdm_wall_ms(), offset, last;
  int32_t where;
  for (uint32_t i = 0; i < count; i++) {
    records[i] = (sdm_record){.timestamp = now,
                              .key = workload_key(w, first + i),
                              .key_size = KEY_BYTES,
                              .value = workload_value(w, first + i),
                              .value_size = (int32_t)w->value_bytes};
  }
  must(count == 1 ? sdm_topic_append(topic, records, 0, flags, now, &offset, &where)
                  : sdm_topic_append_batch(topic, records, count, 0, SDM_CODEC_NONE, flags, now,
                                           &offset, &last, &where));
}

static uint64_t read_range(int64_t from, int64_t to) {
  sdm_reader *reader;
  sdm_record r;
  uint64_t sum = 0;
  must(sdm_reader_open(partition, from, to, 0, &reader));
  while (must(sdm_reader_next(reader, &r)) == 1) sum += last_byte(r.value, (size_t)r.value_size);
  sdm_reader_close(reader);
  return sum;
}

static uint64_t scan(void) { return read_range(0, SDM_TO_END); }
static uint64_t get(uint32_t offset) { return read_range(offset, offset + 1); }

static void close_store(void) {
  sdm_topic_release(topic);
  must(sdm_store_close(store, sdm_wall_ms()));
}

const peer SEDIMENT = {"Sediment", open_store, append, scan, get, close_store};
