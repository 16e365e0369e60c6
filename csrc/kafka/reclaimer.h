/* Destroys consumed messages on another thread. librdkafka's broker thread allocates each one, and
 * freeing them against its allocator lock would take a fifth of the consuming thread's time. The
 * thread starts with the first full batch, so a reader that keeps up with its topic has none. */
#ifndef SDM_KAFKA_RECLAIMER_H
#define SDM_KAFKA_RECLAIMER_H

#include <librdkafka/rdkafka.h>

#include "os/thread.h"

enum { SDK_SPENT_MAX = 1024 };

typedef struct sdk_spent {
  struct sdk_spent *next;
  size_t count, bytes;
  rd_kafka_message_t *messages[SDK_SPENT_MAX];
} sdk_spent;

/* A zeroed reclaimer is ready for use, by one thread at a time. */
typedef struct sdk_reclaimer {
  sdk_spent filling;
  bool started;
  sdm_worker worker; /* Its lock protects the fields below. */
  sdk_spent *queue;
  size_t queued_bytes;
} sdk_reclaimer;

/* Takes over the message. */
void sdk_reclaimer_add(sdk_reclaimer *r, rd_kafka_message_t *message);

/* Destroys an incomplete batch, whose messages would keep their fetch responses in memory. */
void sdk_reclaimer_flush(sdk_reclaimer *r);

/* Returns when all messages are destroyed, which must precede the end of their handle. */
void sdk_reclaimer_reset(sdk_reclaimer *r);

#endif
