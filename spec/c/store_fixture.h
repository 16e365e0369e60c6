/* A store with one topic, "t", in a temporary directory. */
#ifndef SPEC_C_STORE_FIXTURE_H
#define SPEC_C_STORE_FIXTURE_H

#include "store/topic.h"
#include "test.h"

#define T0 INT64_C(1700000000000)

typedef struct store_fixture {
  char root[256];
  sdm_store *store;
  sdm_topic *topic;
  sdm_log *log;
} store_fixture;

static inline void must(int rc) {
  if (rc >= 0) return;
  printf("%s: %s\n", test_state.running, sdm_errmsg());
  exit(1);
}

/* Creates the directory on the first call with a zeroed fixture. */
static inline void store_open(store_fixture *f, sdm_store_options options) {
  if (!*f->root) {
    const char *directory = getenv("TMPDIR");
    snprintf(f->root, sizeof f->root, "%s/sediment-store.XXXXXX", directory ? directory : "/tmp");
    if (!CHECK(mkdtemp(f->root))) exit(1);
  }
  options.create = !options.readonly;
  must(sdm_store_open(f->root, &options, T0, &f->store));
  must(sdm_topic_open(f->store, "t", options.readonly ? NULL : &(sdm_settings){0}, T0, &f->topic));
  must(sdm_topic_log(f->topic, 0, T0, &f->log));
}

static inline void store_set(store_fixture *f, const char *name, const char *text) {
  sdm_setting setting = {name, {.type = SDM_VALUE_STRING, .string = text}};
  must(sdm_topic_alter(f->topic, &(sdm_settings){&setting, 1}, NULL, 0, T0));
}

static inline int store_append(store_fixture *f, const sdm_record *r, int64_t now) {
  return sdm_topic_append(f->topic, r, 0, 0, now, &(int64_t){0}, &(int32_t){0});
}

static inline void store_close(store_fixture *f) {
  sdm_topic_release(f->topic);
  must(sdm_store_close(f->store, T0));
}

static inline void store_remove(store_fixture *f) {
  char command[300];
  store_close(f);
  snprintf(command, sizeof command, "rm -rf '%.255s'", f->root);
  CHECK_INT(system(command), 0);
}

#endif
