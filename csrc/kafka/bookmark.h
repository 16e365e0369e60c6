/* A bookmark is a consumer group's offset for partition 0 of a topic. Each transaction that writes
** there commits it too, so it tells where the producer's last record is without a search.
**
** A producer with the same transactional id may have written without bookmarks. So the commit's
** metadata has the producer's epoch, which the brokers raise whenever the id is taken. */
#ifndef SDM_KAFKA_BOOKMARK_H
#define SDM_KAFKA_BOOKMARK_H

#include "kafka/admin.h"

/* Call before the first transaction, or the producer's epoch is never known. */
void sdk_bookmark_prepare(sdk_client *c);

/* Later transactions commit the bookmark of `topic`, or none if that is NULL. The group has the
** name of the transactional id. */
void sdk_bookmark_keep(sdk_client *c, const char *topic);

/* Asks for a group's commits, once no transaction is pending on them. */
int sdk_bookmark_request(sdk_client *c, const char *group, sdk_request **out);

/* The offset of the bookmarked record, or -1. */
int64_t sdk_bookmark_offset(const sdk_request *r, const char *topic, sdk_commit *found);

/* The metadata of this producer, or of the epoch before. Returns its size, or 0 if unknown. */
size_t sdk_bookmark_producer(const sdk_client *c, bool is_previous, char text[SDK_BOOKMARK_TEXT]);

#endif
