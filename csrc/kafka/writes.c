#include "kafka/writes.h"

#include <stdatomic.h>
#include <string.h>

#include "base/xxh.h"

enum { SLOTS = 4096 };

static atomic_uint *slot_of(const char *topic) {
  static atomic_uint counts[SLOTS];
  return &counts[sdm_hash64(topic, strlen(topic)) % SLOTS];
}

void sdk_writes_note(const char *topic) { atomic_fetch_add(slot_of(topic), 1); }

unsigned sdk_writes_count(const char *topic) { return atomic_load(slot_of(topic)); }
