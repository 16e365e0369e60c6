#include "kafka/time_limits.h"

#include "base/clock.h"
#include "kafka/inner.h"

void sdk_deadline_watch(sdk_client *c, int (*is_stopping)(void)) { c->is_stopping = is_stopping; }

int64_t sdk_deadline(sdk_client *c, int64_t until) {
  if (!c->is_stopping || !c->is_stopping()) return until;
  if (c->stopping_ms == 0) c->stopping_ms = sdm_monotonic_ms();
  int64_t began = until - c->timeout_ms;
  int64_t from = began > c->stopping_ms ? began : c->stopping_ms;
  return until - from > SDK_STOPPING_MS ? from + SDK_STOPPING_MS : until;
}

int64_t sdk_deadline_attempt_ms(const sdk_client *c) {
  return sdk_number_of(c, "socket.timeout.ms");
}

/* ---- slow links ---- */

/* Half of 1 Mbit/s, since the link may be shared. */
enum { BYTES_PER_MS = 62, REQUEST_MS = 20000 };

void sdk_transfer_allow(sdk_client *c) {
  c->transfer_extra_ms = c->timeout_ms < SDK_TIMEOUT_MS ? SDK_TIMEOUT_MS - c->timeout_ms : 0;
}

int64_t sdk_transfer_extra_ms(const sdk_client *c) { return c->transfer_extra_ms; }

int64_t sdk_transfer_extra_ms_for(const sdk_client *c, size_t bytes) {
  int64_t ms = (int64_t)(bytes / BYTES_PER_MS);
  return ms < c->transfer_extra_ms ? ms : c->transfer_extra_ms;
}

int64_t sdk_transfer_request_ms(const sdk_client *c) {
  bool has_time = c->timeout_ms + c->transfer_extra_ms >= SDK_TIMEOUT_MS;
  return has_time && !c->has_socket_timeout ? REQUEST_MS : sdk_number_of(c, "socket.timeout.ms");
}
