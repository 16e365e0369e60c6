/* How long a wait for the cluster lasts, where that is not simply the client's timeout. */
#ifndef SDM_KAFKA_TIME_LIMITS_H
#define SDM_KAFKA_TIME_LIMITS_H

#include "kafka/client.h"

enum { SDK_STOPPING_MS = 5000 };

/* `is_stopping` returns nonzero once the program has been told to stop. */
void sdk_deadline_watch(sdk_client *c, int (*is_stopping)(void));

/* Returns `until`, or an earlier time if the program is stopping. A wait then lasts SDK_STOPPING_MS
** from its start, or from when that was noticed, instead of the client's timeout. */
int64_t sdk_deadline(sdk_client *c, int64_t until);

/* The time for one request, which leaves enough to repeat it elsewhere. */
int64_t sdk_deadline_attempt_ms(const sdk_client *c);

/* Records may need longer to cross a slow link. librdkafka times a request out as a whole, even
** while its bytes keep moving, and a batch cannot be split: 1 MiB takes 8.4 s at 1 Mbit/s. */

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
