/* A program written against the C header of release 0.1. It runs in an empty directory. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "sediment.h"

#define NOW INT64_C(1700000000000)
#define MUST(call) must((call), #call)
#define SHOW(value) printf("%s = %" PRId64 "\n", #value, (int64_t)(value))
#define GUARDED(type) ((type *)guarded(sizeof(type)))

static int must(int rc, const char *call) {
  if (rc >= 0) return rc;
  printf("%s: %s: %s\n", call, sdm_code_name(rc), sdm_errmsg());
  exit(1);
}

/* Zeroed memory that ends at an inaccessible page, so a library that expects a larger struct
 * crashes instead of passing by luck. */
static void *guarded(size_t size) {
  size_t page = (size_t)sysconf(_SC_PAGESIZE);
  char *p = mmap(NULL, 2 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (p == MAP_FAILED || mprotect(p + page, page, PROT_NONE) != 0) abort();
  return p + page - size;
}

static sdm_store *open_store(void) {
  sdm_setting retention = {"retention.ms", {SDM_VALUE_STRING, "1h", 0, 0}};
  sdm_store_options *options = GUARDED(sdm_store_options);
  sdm_store *store;
  /* Callers that assign field by field leave arbitrary bytes in the padding. */
  memset(options, 0xff, sizeof *options);
  options->readonly = options->background = options->wall_clock = options->create = false;
  options->defaults = (sdm_settings){&retention, 1};
  options->options = (sdm_settings){NULL, 0};
  SHOW(sdm_store_open("store", options, NOW, &store) == SDM_NOT_FOUND);
  options->create = true;
  MUST(sdm_store_open("store", options, NOW, &store));
  SHOW(sdm_store_readonly(store));
  return store;
}

static void append(sdm_topic *topic) {
  sdm_record batch[] = {{0, NOW, "a", "1", NULL, 1, 1, 0, 0}, {0, NOW, "b", "2", NULL, 1, 1, 0, 0}};
  sdm_record *record = GUARDED(sdm_record);
  int64_t first, last, durable;
  int32_t where;
  uint64_t ticket;
  MUST(sdm_topic_append_batch(topic, batch, 2, 0, SDM_CODEC_NONE, 0, NOW, &first, &last, &where));
  SHOW(last);
  *record = (sdm_record){0, NOW + 1, "a", "3", NULL, 1, 1, 0, 0};
  MUST(sdm_topic_append(topic, record, SDM_ANY_PARTITION, SDM_SYNC, NOW, &last, &where));
  SHOW(last);
  SHOW(sdm_topic_append(topic, record, 7, 0, NOW, &last, &where) == SDM_UNKNOWN_PARTITION);
  MUST(sdm_topic_flush_begin(topic, 0, NOW, &ticket));
  SHOW(sdm_topic_flush_wait(topic, 0, ticket, 600000, &durable));
  SHOW(sdm_topic_flush_poll(topic, 0, ticket, &durable));
  SHOW(durable);
}

static void drain(sdm_reader *reader) {
  sdm_record *r = GUARDED(sdm_record);
  while (MUST(sdm_reader_next(reader, r)))
    printf("%" PRId64 " %.*s=%.*s\n", r->offset, r->key_size, (const char *)r->key, r->value_size,
           (const char *)r->value);
  SHOW(sdm_reader_position(reader));
  sdm_reader_close(reader);
}

static void inspect(sdm_log *log) {
  sdm_log_stats *stats = GUARDED(sdm_log_stats);
  sdm_log_bounds *bounds = GUARDED(sdm_log_bounds);
  sdm_segment_info *segments;
  sdm_reader *reader;
  size_t count;
  int64_t start, end, found;
  MUST(sdm_log_earliest(log, &start));
  MUST(sdm_log_latest(log, &end));
  MUST(sdm_reader_open(log, start, SDM_TO_END, SDM_READ_UNCOMMITTED, &reader));
  drain(reader);
  MUST(sdm_reader_open_latest(log, start, end, 0, &reader));
  drain(reader);
  MUST(sdm_log_offset_for_time(log, NOW + 1, &found));
  SHOW(found);
  SHOW(sdm_log_wait(log, start, 0));
  SHOW(sdm_logs_wait(&(sdm_awaited){log, end}, 1, 0));
  MUST(sdm_log_get_stats(log, NOW, stats));
  SHOW(stats->segments);
  SHOW(stats->purge_floor);
  MUST(sdm_log_get_bounds(log, bounds));
  SHOW(bounds->log_end_offset);
  MUST(sdm_log_segments(log, &segments, &count));
  SHOW(segments[count - 1].base_offset);
  SHOW(segments[count - 1].state == SDM_SEGMENT_ACTIVE);
  sdm_segments_free(segments);
}

static void configure(sdm_store *store, sdm_topic *topic) {
  sdm_setting size = {"segment_bytes", {SDM_VALUE_INT, NULL, 4096, 0}};
  sdm_described *config = GUARDED(sdm_described);
  MUST(sdm_topic_check_change(store, sdm_topic_name(topic), &(sdm_settings){&size, 1}, NULL, 0));
  MUST(sdm_topic_alter(topic, &(sdm_settings){&size, 1}, NULL, 0, NOW));
  for (size_t i = 0; i < sdm_config_count(); i++) {
    MUST(sdm_topic_describe(topic, i, config));
    if (config->source != SDM_SOURCE_DEFAULT && config->value.type == SDM_VALUE_INT)
      printf("%s = %" PRId64 " from %d\n", config->name, config->value.integer, config->source);
  }
}

static void copy(sdm_store *store) {
  sdm_import_report *imported = GUARDED(sdm_import_report);
  sdm_verify_report *verified;
  sdm_log *log;
  char **names;
  size_t count;
  MUST(sdm_store_backup(store, "backup", NOW));
  MUST(sdm_log_open_bare("backup/t-0", &log));
  inspect(log);
  sdm_log_release(log);
  MUST(sdm_store_import(store, "u", "backup/t-0", GUARDED(sdm_import_options), NOW, imported));
  SHOW(imported->log_end);
  MUST(sdm_store_verify(store, NULL, &verified));
  SHOW(verified->records);
  SHOW(verified->problem_count);
  sdm_verify_report_free(verified);
  MUST(sdm_store_topics(store, &names, &count));
  for (size_t i = 0; i < count; i++) puts(names[i]);
  sdm_names_free(names);
  MUST(sdm_store_delete_topic(store, "u", false, NOW));
}

static void clean(sdm_store *store, sdm_topic *topic) {
  sdm_compact_report *compacted = GUARDED(sdm_compact_report);
  sdm_retain_report *retained = GUARDED(sdm_retain_report);
  sdm_maintain_report *maintained = GUARDED(sdm_maintain_report);
  MUST(sdm_topic_compact(topic, true, NOW, compacted));
  SHOW(compacted->records_written);
  MUST(sdm_topic_retain(topic, NOW + 7200000, retained));
  SHOW(retained->segments);
  MUST(sdm_store_maintain(store, NOW + 7200000, maintained));
  SHOW(maintained->failed);
}

int main(void) {
  sdm_setting policy = {"cleanup.policy", {SDM_VALUE_STRING, "compact,delete", 0, 0}};
  sdm_store *store = open_store();
  sdm_topic *topic;
  sdm_log *log;
  int64_t offset;
  for (int code = SDM_UNAUTHORIZED; code < 0; code++) printf("%d %s\n", code, sdm_code_name(code));
  MUST(sdm_topic_open(store, "t", &(sdm_settings){&policy, 1}, NOW, &topic));
  SHOW(sdm_topic_partitions(topic));
  configure(store, topic);
  append(topic);
  MUST(sdm_topic_log(topic, 0, NOW, &log));
  MUST(sdm_log_roll(log, NOW, &offset));
  MUST(sdm_log_flush(log, NOW, &offset));
  inspect(log);
  copy(store);
  clean(store, topic);
  sdm_topic_release(topic);
  return MUST(sdm_store_close(store, NOW + 7200000));
}
