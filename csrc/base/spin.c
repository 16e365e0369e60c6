#include "base/spin.h"

#include "base/clock.h"

enum { ROUNDS_MAX = 4000 }; /* in case the clock stands still, as under libfaketime */

/* Moving the guarded cache lines to another core costs several appends. So a thread that keeps
** losing leaves the winner alone for a while, and the threads alternate in bursts. */
int sdm_spin(int (*attempt)(void *), void *context) {
  static const double BURST = 30e-6, SPIN = 10e-6, RECENT = 150e-6; /* seconds */
  static _Thread_local double won_at;
  double now = sdm_monotonic_seconds(), from = now - won_at < RECENT ? now + BURST : now;
  int rc = 0;
  for (int i = 0; rc == 0 && now < from + SPIN && i < ROUNDS_MAX; i++) {
    if (now >= from) rc = attempt(context);
    now = sdm_monotonic_seconds();
  }
  won_at = rc != 0 ? now : 0; /* Bursts do not help against a holder that is slow. */
  return rc;
}

static int try_turn(void *turn) {
  return atomic_exchange_explicit((_Atomic uint32_t *)turn, 1, memory_order_relaxed) == 0;
}

void sdm_turn_take(_Atomic uint32_t *turn) {
  if (!try_turn((void *)turn)) sdm_spin(try_turn, (void *)turn);
}
