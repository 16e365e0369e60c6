/* Where the machine's time comes from. */
#include "base/clock.h"

#include <time.h>

static int64_t milliseconds(clockid_t clock) {
  struct timespec t;
  clock_gettime(clock, &t);
  return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

/* The cheaper coarse clock lags, so a record could be older than a time read before its append. */
int64_t sdm_wall_ms(void) {
  return milliseconds(CLOCK_REALTIME);
}

int64_t sdm_wall_seconds(void) {
  return time(NULL);
}

int64_t sdm_monotonic_ms(void) {
  return milliseconds(CLOCK_MONOTONIC);
}

double sdm_monotonic_seconds(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return (double)t.tv_sec + (double)t.tv_nsec * 1e-9;
}

void sdm_format_utc(int64_t ms, char out[17]) {
  time_t seconds = (time_t)(ms / 1000);
  struct tm parts;
  if (!gmtime_r(&seconds, &parts) || strftime(out, 17, "%Y%m%dT%H%M%SZ", &parts) == 0) *out = 0;
}
