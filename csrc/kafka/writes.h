/* Counts the records that this process has written to each topic, through any client or thread. */
#ifndef SDM_KAFKA_WRITES_H
#define SDM_KAFKA_WRITES_H

/* Call with each delivery report, since even a failed record may have been written. */
void sdk_writes_note(const char *topic);

/* Changes with each such call for the topic, and rarely with one for another topic. */
unsigned sdk_writes_count(const char *topic);

#endif
