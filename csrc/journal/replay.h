/* Recovery from a power failure, before any partition is opened. */
#ifndef SDM_JOURNAL_REPLAY_H
#define SDM_JOURNAL_REPLAY_H

#include "catalog/store.h"

/* Cuts each enlisted partition back to its last mark, and redoes the commits that continue them.
** It changes nothing if the file is corrupt, and can be repeated. */
int sdm_journal_replay(sdm_store *s, const uint8_t *file, size_t size);

#endif
