/* delete_records for event loops. */
#ifndef SDM_STORE_DELETE_ASYNC_H
#define SDM_STORE_DELETE_ASYNC_H

#include "sediment.h"

/* As sdm_topic_flush_begin, and the thread then tries to delete the records before `before`. Once
** the ticket is done, sdm_log_delete_records returns the result. It syncs only if that attempt has
** failed. */
int sdm_topic_delete_begin(sdm_topic *t, int32_t partition, int64_t before, int64_t now,
                           uint64_t *ticket);

#endif
