/* Waiting for another core without a system call.
**
** A waiter first spins for 10 us. If it had to wait just before too, it leaves the lock alone for
** 30 us, so busy writers alternate in bursts instead of moving cache lines for each record. The
** writers of a shared table take such turns for the append and the update together, so they rarely
** read each other's records from the log. */
#ifndef SDM_BASE_SPIN_H
#define SDM_BASE_SPIN_H

#include <stdatomic.h>
#include <stdint.h>

/* Call after an attempt has failed. Repeats it for some microseconds, and returns its first result
** that is not 0. */
int sdm_spin(int (*attempt)(void *), void *context);

/* A turn is a word in shared memory that keeps writers out of each other's way, but guards nothing.
** A writer that does not get it soon takes it anyway, so a crash or a suspension does no harm. */
void sdm_turn_take(_Atomic uint32_t *turn);

static inline void sdm_turn_leave(_Atomic uint32_t *turn) {
  atomic_store_explicit(turn, 0, memory_order_relaxed);
}

#endif
