/* Settings that decide about deletion are saved in sediment.topics, so that every process agrees:
** the default topic configs and offsets.retention.minutes. */
#ifndef SDM_CATALOG_DEFAULTS_H
#define SDM_CATALOG_DEFAULTS_H

#include "catalog/store.h"

/* Saves those that an open was given, key by key. A read-only store keeps them in memory. */
int sdm_defaults_merge(sdm_store *s, const sdm_store_options *given);

int sdm_defaults_save_url(sdm_store *s, const char *url);
bool sdm_store_has_tier(sdm_store *s);

int sdm_defaults_unset(sdm_store *s, const char *const *names, size_t count);

#endif
