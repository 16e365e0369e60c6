/* Finds the offsets that a group's member skips because they were deleted. librdkafka resets its
** position without an event. Compaction and transactions also leave gaps between two messages, but
** the log does not start within those. */
#ifndef SDM_KAFKA_SKIPS_H
#define SDM_KAFKA_SKIPS_H

#include "kafka/inner.h"

typedef struct sdk_skips { /* Zeroed is empty. */
  struct sdk_expected *items;
  size_t count;
  size_t last; /* the item of the last message */
  bool has_unreported;
} sdk_skips;

/* Sets the offset of a partition's next message; it is negative if unknown. */
void sdk_skips_expect(sdk_skips *s, const char *topic, int32_t partition, int64_t offset);

/* Call it for each record, and for each end of a partition. */
void sdk_skips_note(sdk_skips *s, rd_kafka_t *rk, const rd_kafka_message_t *message);

/* Returns each skip once: its first offset, and the log start. */
bool sdk_skips_take(sdk_skips *s, sdk_place *from, int64_t *log_start);

void sdk_skips_free(sdk_skips *s);

#endif
