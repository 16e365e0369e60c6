/* How long records may take to cross a slow link. librdkafka times a request out as a whole, even
** while its bytes keep moving, and a batch cannot be split: 1 MiB takes 8.4 s at 1 Mbit/s. */
#ifndef SDM_KAFKA_TRANSFER_H
#define SDM_KAFKA_TRANSFER_H

#include "kafka/client.h"

/* Allows fetches and a mirror's transactions SDK_TIMEOUT_MS, although other calls have less. It
** applies to the handles that are created afterwards. */
void sdk_transfer_allow(sdk_client *c);

/* The time that a fetch has beyond timeout_ms. */
int64_t sdk_transfer_extra_ms(const sdk_client *c);

/* The part of that which a transaction of this size gets. */
int64_t sdk_transfer_extra_ms_for(const sdk_client *c, size_t bytes);

/* The socket.timeout.ms of a handle that moves records. */
int64_t sdk_transfer_request_ms(const sdk_client *c);

#endif
