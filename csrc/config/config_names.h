/* Kafka's names for settings other than the topic configs of a local store. */
#ifndef SDM_CONFIG_CONFIG_NAMES_H
#define SDM_CONFIG_CONFIG_NAMES_H

#include "config/config_parse.h"

/* A broker config that is the default of a topic config. */
typedef struct sdm_synonym {
  const char *name, *config;
  unsigned rank; /* The lowest takes precedence; the topic config's own name has 0. */
} sdm_synonym;

const sdm_synonym *sdm_synonym_find(const char *name);

/* The broker config of which `name` is a misspelling, or NULL. */
const char *sdm_synonym_nearest(const char *name);

#endif
