/* A plug-in that links libsediment.a. It has no policy engine. */
#include <time.h>

#include "sediment.h"

static sdm_store *store;

int open_store(void) {
  sdm_store_options options = {.create = true, .background = true, .wall_clock = true};
  return sdm_store_open("store", &options, (int64_t)time(NULL) * 1000, &store);
}

int open_and_close(void) {
  int rc = open_store();
  return rc < 0 ? rc : sdm_store_close(store, (int64_t)time(NULL) * 1000);
}

/* Retention and compaction start at once and repeat often. */
int open_busy_store(void) {
  sdm_setting settings[] = {
      {"log.initial.task.delay.ms", {.type = SDM_VALUE_STRING, .string = "0"}},
      {"log.retention.check.interval.ms", {.type = SDM_VALUE_STRING, .string = "20"}},
      {"log.cleaner.backoff.ms", {.type = SDM_VALUE_STRING, .string = "20"}},
      {"linger.ms", {.type = SDM_VALUE_STRING, .string = "20"}},
  };
  sdm_store_options options = {.background = true, .wall_clock = true, .options = {settings, 4}};
  return sdm_store_open("store", &options, (int64_t)time(NULL) * 1000, &store);
}
