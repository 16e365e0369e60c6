/* Keeps librdkafka fetching. Once its queue is full, a broker thread sleeps for up to a second,
** however soon the queue is drained. */
#ifndef SDM_KAFKA_FETCHING_H
#define SDM_KAFKA_FETCHING_H

#include <librdkafka/rdkafka.h>

typedef struct sdk_fetching {
  size_t consumed; /* bytes since the broker threads were last woken */
} sdk_fetching;

void sdk_fetching_set_defaults(rd_kafka_conf_t *conf);

/* Call it with the result of each attempt to take a message, which may be NULL. */
void sdk_fetching_note(sdk_fetching *f, rd_kafka_t *rk, const rd_kafka_message_t *message);

#endif
