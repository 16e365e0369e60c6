/* An assertion that ends a simulation with the test runner's closing line. */
#ifndef SPEC_SIM_REQUIRE_H
#define SPEC_SIM_REQUIRE_H

#include <stdio.h>
#include <stdlib.h>

#include "base/err.h"

#define REQUIRE(condition) ((condition) ? (void)0 : violated(__FILE__, __LINE__, #condition))

static inline _Noreturn void violated(const char *file, int line, const char *condition) {
  printf("%s:%d: %s (%s)\n0 passed, 1 failed\n", file, line, condition, sdm_errmsg());
  fflush(stdout);
  abort();
}

#endif
