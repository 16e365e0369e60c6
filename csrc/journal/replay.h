/* Recovery from a power failure, before any partition is opened. */
#ifndef SDM_JOURNAL_REPLAY_H
#define SDM_JOURNAL_REPLAY_H

#include "catalog/store.h"
#include "journal/record.h"

typedef struct sdm_replay_partition {
  bool is_marked;
  const sdm_topic_entry *topic; /* NULL if it was deleted */
  sdm_journal_mark mark;
  int64_t end; /* with the batches that are redone */
  sdm_buf batches;
} sdm_replay_partition;

typedef struct sdm_replay {
  sdm_store *store;
  const uint8_t *file;
  size_t size;                 /* of its intact records, once they are known */
  uint64_t seed, decided;      /* from its header */
  bool is_complete;            /* every commit continues its partitions */
  sdm_replay_partition *slots; /* SDM_JOURNAL_SLOTS of them */
} sdm_replay;

/* Works out what to redo, and changes nothing. Free the result even after a failure. */
int sdm_replay_read(sdm_store *s, const sdm_buf *file, sdm_replay *r);
void sdm_replay_free(sdm_replay *r);

/* Cuts each enlisted partition back to its mark, and redoes the commits. It can be repeated. */
int sdm_replay_apply(const sdm_replay *r);

#endif
