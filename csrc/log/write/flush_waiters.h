/* Threads that wait for another's flush.
**
** A flush covers only what was appended before it began. Waking the later arrivals too would put
** them back to sleep at once, so each waiter sleeps on a futex bit that its offset selects. Offsets
** that share a bit cause a harmless wake-up. Waiters also poll, since a flusher can crash.
*/
#ifndef SDM_LOG_WRITE_FLUSH_WAITERS_H
#define SDM_LOG_WRITE_FLUSH_WAITERS_H

#include "log/control.h"

/* Sleeps unless the offsets below `end` are durable or c->syncing is free. It may return early. */
void sdm_flush_waiters_sleep(sdm_control *c, int64_t end, int timeout_ms);

/* Call after unlocking c->syncing, with the durable end from before and after the flush. Wakes
** those that it covered, and one of the others to lead the next flush. */
void sdm_flush_waiters_wake(sdm_control *c, int64_t from, int64_t to);

#endif
