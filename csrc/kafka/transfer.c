#include "kafka/transfer.h"

#include "kafka/inner.h"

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
