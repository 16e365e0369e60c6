/* Waiting for another core without a system call. */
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
