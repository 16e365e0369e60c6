/* How the defaults that a program passes to an open reach the topics. They never shorten the life
** of records in a topic that the program does not open:
**
**   - A value that keeps at least as much as the current one applies to every topic at once.
**   - Any other value is saved as `limited`, and each topic that the program opens inherits it. */
#ifndef SDM_CATALOG_INHERITANCE_H
#define SDM_CATALOG_INHERITANCE_H

#include "catalog/topics_file.h"

void sdm_inherit_in_store(sdm_saved_defaults *saved, const sdm_config_set *passed);

/* For every topic, after the store's defaults have changed from `before` to `after`. */
void sdm_inherit_unopened(sdm_config_set *topic, const sdm_config_set *passed,
                          const sdm_config_set *before, const sdm_config_set *after);

/* For a topic that the program opens. */
void sdm_inherit_opened(sdm_config_set *topic, const sdm_config_set *passed,
                        const sdm_saved_defaults *saved);

/* Drops the inherited values of the configs that `names` has. */
void sdm_inherit_forget(sdm_config_set *topic, const sdm_config_set *names);

#endif
