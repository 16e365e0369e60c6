/* A program written against what release 0.7 added to the C header. It runs in an empty
 * directory. */
#include <errno.h>
#include <stdio.h>

#include "sediment.h"

static void show(const char *label, int code) {
  const char *outcome = sdm_failure_outcome();
  printf("%s: %s, %s\n", label, sdm_code_name(code), outcome ? outcome : "nothing written");
}

int main(void) {
  show("failed sync", sdm_fail_outcome(sdm_fail_errno(EIO, "sync"), "committed"));
  show("failed write", sdm_fail_errno(ENOSPC, "write"));
  return 0;
}
