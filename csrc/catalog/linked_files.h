/* Partitions that were created together share `partition.metadata` through hard links, which saves
** a sync for each. A hand-over to a broker overwrites that file in a closed store, one partition at
** a time, so closing the store gives each partition its own. */
#ifndef SDM_CATALOG_LINKED_FILES_H
#define SDM_CATALOG_LINKED_FILES_H

#include "log/log.h"

/* For the last process. A file that cannot be copied stays linked, which is a valid state. */
void sdm_linked_files_separate(const sdm_env *env);

#endif
