#include "catalog/inheritance.h"

#include "config/lifetime.h"

static const sdm_config_set EMPTY;

static bool is_own(const sdm_config_set *topic, size_t i) {
  return topic->has[i] && !topic->inherited[i];
}

static bool are_equal(const sdm_config_set *a, const sdm_config_set *b, size_t i) {
  return sdm_config_outlasts(a, b, i) && sdm_config_outlasts(b, a, i);
}

/* A topic stores only what differs from the store's defaults. A built-in value can depend on the
** topic, so a value that is set never counts as equal to one. */
static void inherit(sdm_config_set *topic, const sdm_config_set *from, const sdm_config_set *store,
                    size_t i) {
  bool differs = !are_equal(from, store, i) || (from->has[i] && !store->has[i]);
  sdm_config_copy_row(topic, differs ? from : &EMPTY, i);
  if (differs) topic->integer[i] = sdm_config_integer(from, i); /* It may be the built-in one. */
  topic->has[i] = topic->inherited[i] = differs;
}

void sdm_inherit_in_store(sdm_saved_defaults *saved, const sdm_config_set *passed) {
  for (size_t i = 0; i < SDM_CONFIGS; i++) {
    if (!passed->has[i]) continue;
    bool for_all = sdm_config_outlasts(passed, &saved->configs, i);
    sdm_config_extend(&saved->configs, passed, i);
    sdm_config_copy_row(&saved->limited, for_all ? &EMPTY : passed, i);
  }
}

void sdm_inherit_unopened(sdm_config_set *topic, const sdm_config_set *passed,
                          const sdm_config_set *before, const sdm_config_set *after) {
  for (size_t i = 0; i < SDM_CONFIGS; i++) {
    if (!passed->has[i] || is_own(topic, i) || !sdm_config_limits_lifetime(i)) continue;
    sdm_config_set current = topic->has[i] ? *topic : *before;
    inherit(topic, sdm_config_outlasts(passed, &current, i) ? passed : &current, after, i);
  }
}

void sdm_inherit_opened(sdm_config_set *topic, const sdm_config_set *passed,
                        const sdm_saved_defaults *saved) {
  for (size_t i = 0; i < SDM_CONFIGS; i++) {
    /* Without a limited value, the default was since extended, set or unset for every topic. */
    if (!passed->has[i] || !saved->limited.has[i] || is_own(topic, i)) continue;
    /* If two programs open the topic, the one that opened the store last decides. */
    if (topic->has[i] && are_equal(topic, &saved->limited, i)) continue;
    const sdm_config_set *from =
        sdm_config_outlasts(&saved->limited, passed, i) ? &saved->limited : passed;
    if (sdm_config_outlasts(from, &saved->configs, i)) from = &saved->configs;
    inherit(topic, from, &saved->configs, i);
  }
}

void sdm_inherit_forget(sdm_config_set *topic, const sdm_config_set *names) {
  for (size_t i = 0; i < SDM_CONFIGS; i++) {
    if (names->has[i] && topic->inherited[i]) sdm_config_copy_row(topic, &EMPTY, i);
  }
}
