#include "log/write/writers.h"

#include "log/journal/parts.h"

enum { TICKETS = 16, TICKETS_AT = SDM_CONDITION_LOCK_AT - TICKETS * 8 };
_Static_assert(SDM_PARTS_AT + sizeof(sdm_parts) <= TICKETS_AT, "the page has room for the tickets");

static _Atomic uint64_t *tickets_of(const sdm_log *l) {
  return (_Atomic uint64_t *)((uint8_t *)l->control + TICKETS_AT);
}

static bool is_other_writer(const sdm_log *l, uint64_t ticket) {
  return ticket != 0 && ticket != sdm_lock_owner_ticket(l->owner) &&
         sdm_ticket_is_live(l->owner, ticket) == 1;
}

void sdm_writers_add(sdm_log *l) {
  _Atomic uint64_t *tickets = tickets_of(l);
  atomic_store(&l->has_appended, true);
  for (int i = 0; i < TICKETS; i++) {
    uint64_t seen = atomic_load(&tickets[i]);
    if (is_other_writer(l, seen)) continue;
    if (atomic_compare_exchange_strong(&tickets[i], &seen, sdm_lock_owner_ticket(l->owner))) return;
  }
}

bool sdm_writers_leave(sdm_log *l) {
  _Atomic uint64_t *tickets = tickets_of(l);
  for (int i = 0; i < TICKETS; i++) {
    if (atomic_load(&tickets[i]) == sdm_lock_owner_ticket(l->owner)) atomic_store(&tickets[i], 0);
  }
  for (int i = 0; i < TICKETS; i++) {
    if (is_other_writer(l, atomic_load(&tickets[i]))) return true;
  }
  return false;
}
