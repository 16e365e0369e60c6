/* Chooses the process that does a store's background work. The work itself is guarded by locks, so
** a brief overlap of two leaders is harmless. */
#ifndef SDM_STORE_ELECTION_H
#define SDM_STORE_ELECTION_H

#include "catalog/store.h"

typedef struct sdm_election {
  uint64_t heartbeat; /* the leader's, as last seen */
  int64_t seen_ms;    /* when it changed, by the monotonic clock */
  /* A leader that has policy scripts to run and cannot is replaced by a process that can. */
  bool needs_scripts, offers_scripts;
} sdm_election;

/* Returns whether this process leads. It takes over from a leader that has exited, is frozen or
** needs scripts. */
bool sdm_election_poll(sdm_store *s, sdm_election *e);

/* Shows that the leader is making progress. */
void sdm_election_heartbeat(sdm_store *s);

#endif
