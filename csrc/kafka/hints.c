/* Guesses why a connection was lost, which newer releases of librdkafka no longer do. */
#include <stdlib.h>
#include <string.h>

#include "kafka/inner.h"

enum { EARLY_MS = 2000 };

/* A reason looks like "sasl_ssl://host:9092/1: Disconnected: ... (after 3ms in state UP)". */
static bool ended_early(const char *reason) {
  const char *age = strstr(reason, "(after ");
  return age && strstr(age, "in state UP") && strtol(age + strlen("(after "), NULL, 10) < EARLY_MS;
}

const char *sdk_connection_hint(const char *reason) {
  bool disconnected = strstr(reason, "Disconnected");
  if (strstr(reason, "api.version.request")) return "; the port may not belong to a Kafka broker";
  if (strstr(reason, "SSL handshake failed") || strstr(reason, "state SSL_HANDSHAKE")) {
    bool plain = disconnected || strstr(reason, "unexpected eof") ||
                 strstr(reason, "wrong version number") || strstr(reason, "packet length too long");
    return plain ? "; the listener may not use TLS: verify security.protocol" : "";
  }
  if (!disconnected || strstr(reason, "security.protocol")) return "";
  if (strstr(reason, "state APIVERSION_QUERY")) {
    return strstr(reason, "ssl://") ? "; the port may not belong to a Kafka broker"
                                    : "; the listener may require TLS: verify security.protocol, "
                                      "or the port may not belong to a Kafka broker";
  }
  if (!ended_early(reason) || strstr(reason, "sasl_")) return "";
  return "; the broker may require SASL authentication: verify that security.protocol is "
         "correctly configured";
}
