#include "store/election.h"

#include "base/clock.h"

enum { FROZEN_AFTER_MS = 2000 }; /* four ticks of the background thread */

static const uint64_t NEEDS_SCRIPTS = UINT64_C(1) << 63; /* a flag in the heartbeat */

void sdm_election_heartbeat(sdm_store *s) { atomic_fetch_add(&s->control->heartbeat, 1); }

/* The heartbeat is a counter, because time namespaces give processes different clocks. */
static bool is_frozen(sdm_store *s, sdm_election *e) {
  uint64_t heartbeat = atomic_load(&s->control->heartbeat);
  int64_t now = sdm_monotonic_ms();
  if (heartbeat != e->heartbeat || e->seen_ms == 0) {
    e->heartbeat = heartbeat;
    e->seen_ms = now;
  }
  return now - e->seen_ms > FROZEN_AFTER_MS;
}

bool sdm_election_poll(sdm_store *s, sdm_election *e) {
  uint64_t self = sdm_lock_owner_ticket(s->env.owner), leader = atomic_load(&s->control->leader);
  if (leader != self) {
    bool wanted = e->offers_scripts && atomic_load(&s->control->heartbeat) & NEEDS_SCRIPTS;
    if (!wanted && sdm_ticket_is_live(s->env.owner, leader) != 0 && !is_frozen(s, e)) return false;
    if (!atomic_compare_exchange_strong(&s->control->leader, &leader, self)) return false;
  }
  if (e->needs_scripts)
    atomic_fetch_or(&s->control->heartbeat, NEEDS_SCRIPTS);
  else
    atomic_fetch_and(&s->control->heartbeat, ~NEEDS_SCRIPTS);
  sdm_election_heartbeat(s);
  return true;
}
