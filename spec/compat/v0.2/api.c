/* A program written against what release 0.2 added to the C header. It runs in an empty
 * directory. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "sediment.h"

#define NOW INT64_C(1700000000000)
#define MUST(call) must((call), #call)
#define SHOW(value) printf("%s = %" PRId64 "\n", #value, (int64_t)(value))

static int must(int rc, const char *call) {
  if (rc >= 0) return rc;
  printf("%s: %s: %s\n", call, sdm_code_name(rc), sdm_errmsg());
  exit(1);
}

static void show_retention(sdm_topic *topic) {
  sdm_described config;
  for (size_t i = 0; i < sdm_config_count(); i++) {
    MUST(sdm_topic_describe(topic, i, &config));
    if (strcmp(config.name, "retention.ms") != 0) continue;
    SHOW(config.value.integer);
    SHOW(config.source);
  }
}

int main(void) {
  sdm_setting retention = {"log.retention.hours", {SDM_VALUE_INT, NULL, 1, 0}};
  sdm_setting offsets = {"offsets.retention.minutes", {SDM_VALUE_INT, NULL, 600, 0}};
  sdm_store_options options = {
      .create = true, .defaults = {&retention, 1}, .options = {&offsets, 1}};
  sdm_described saved[4];
  sdm_store *store;
  sdm_topic *topic;
  struct stat directory;
  int64_t minutes;

  MUST(sdm_store_open_with_mode("store", &options, 0750, NOW, &store));
  SHOW(stat("store", &directory) == 0 && (directory.st_mode & 0777) == 0750);
  MUST(sdm_store_option(store, "offsets.retention.minutes", &minutes));
  SHOW(minutes);
  SHOW(sdm_store_option(store, "no.such.option", &minutes) == SDM_NOT_FOUND);
  SHOW(sdm_topic_name_check("a/b") == SDM_MISUSE);

  int count = MUST(sdm_store_defaults(store, saved, 4));
  for (int i = 0; i < count; i++) printf("%s %" PRId64 "\n", saved[i].name, saved[i].value.integer);
  MUST(sdm_topic_open(store, "t", &(sdm_settings){NULL, 0}, NOW, &topic));
  show_retention(topic);
  MUST(sdm_store_unset_defaults(store, (const char *const[]){"retention.ms"}, 1));
  show_retention(topic);
  SHOW(sdm_store_defaults(store, NULL, 0));

  sdm_topic_release(topic);
  MUST(sdm_store_close(store, NOW));
  return 0;
}
