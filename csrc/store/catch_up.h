/* Retention and compaction for stores whose processes end before their background thread starts
** on them. The root control page records when each last completed. A process that finds one overdue
** when it opens the store runs it when it closes the store or exits: by then the program has set
** its topics' configs. */
#ifndef SDM_STORE_CATCH_UP_H
#define SDM_STORE_CATCH_UP_H

#include "catalog/store.h"

bool sdm_catch_up_due(sdm_store *s);

/* Runs what is overdue, and skips partitions that are being maintained. Failures are recorded in
** the partitions' statistics. */
void sdm_catch_up(sdm_store *s, int64_t now);

/* For a writer without background work. If retention is overdue, applies the limits that someone
** has set to this topic, and store.max.bytes if it is enrolled. The store stays overdue. */
void sdm_catch_up_topic(sdm_topic *t, int64_t now);

/* For such a writer that runs for long: applies the size limits if a partition has rolled. */
void sdm_catch_up_rolls(sdm_topic *t, int64_t now);

/* sdm_catch_up for the logs of catalog/bookkeeping.h alone, whenever it is called. */
void sdm_catch_up_bookkeeping(sdm_store *s, int64_t now);

#endif
