/* The messages for librdkafka's errors; codes.c has their codes.
**
** Timeouts say little: librdkafka tries again and again, and what it met on the way it tells beside them, to a callback. The client notes that,
** and a timeout while no broker is to be reached is SDM_UNAVAILABLE with the reason.
*/
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "kafka/inner.h"

#define E(name) RD_KAFKA_RESP_ERR_##name

/* Where librdkafka's words do not tell what to do, ours. */
static const char *words_of(rd_kafka_resp_err_t err) {
  if (sdk_is_old_member_epoch(err)) return "the member epoch is out of date; call poll() to refresh the assignment";
  switch (err) {
    case E(INVALID_RECORD): return "the broker rejected the record: a compacted topic requires a key";
    case E(INVALID_TIMESTAMP): return "the timestamp is too far from the broker's clock for the topic's message.timestamp.before.max.ms or message.timestamp.after.max.ms";
    case E(MSG_SIZE_TOO_LARGE): return "it is larger than the topic's max.message.bytes";
    case E(UNKNOWN_TOPIC_OR_PART): case E(_UNKNOWN_TOPIC): return "there is no topic of that name";
    case E(_UNSUPPORTED_FEATURE): return "one of the addresses is not a broker's client port (perhaps a controller's), or the broker is too old";
    case E(GROUP_ID_NOT_FOUND): return "there is no consumer group of that name";
    case E(NON_EMPTY_GROUP): return "it has members; close them before deleting the group";
    default: return rd_kafka_err2str(err);
  }
}

/* Brokers give reasons of their own, or none, for which librdkafka gives its words. */
static const char *reason_of(rd_kafka_resp_err_t err, const char *given) {
  return given && *given && strcmp(given, rd_kafka_err2str(err)) != 0 ? given : words_of(err);
}

/* A controller has one code for too few brokers and for none that is active. Only the first
** lasts. The second text is that of clusters with ZooKeeper. */
static bool has_no_active_broker(rd_kafka_resp_err_t err, const char *reason) {
  return err == E(INVALID_REPLICATION_FACTOR) &&
         (strstr(reason, "currently fenced") || strstr(reason, "available brokers: 0"));
}

/* By what the client has noted. */
static int fail_explained(sdk_client *c, int code, const char *what, const char *text) {
  if (sdk_has_new_certificate(c)) code = SDM_UNAVAILABLE;
  else if (c->note.code == SDM_UNAUTHORIZED) code = SDM_UNAUTHORIZED;
  else if (c->note.all_down) code = SDM_UNAVAILABLE;
  if (!c->note.all_down && c->note.code == 0) return sdm_fail(code, "%s: %s", what, text);
  return sdm_fail(code, "%s: %s (%s)", what, text, c->note.text);
}

int sdk_fail(sdk_client *c, rd_kafka_resp_err_t err, const char *reason, const char *format, ...) {
  char what[500];
  va_list args;
  va_start(args, format);
  vsnprintf(what, sizeof what, format, args);
  va_end(args);
  int code = sdk_code(err);
  const char *text = reason_of(err, reason);
  if (has_no_active_broker(err, text)) return sdm_fail(SDM_UNAVAILABLE, "%s: %s", what, text);
  if (sdk_is_transient_io(err)) return sdm_fail_cause(sdm_fail(code, "%s: %s", what, text), true);
  if (code != SDM_TIMEOUT && code != SDM_UNAVAILABLE) return sdm_fail(code, "%s: %s", what, text);
  return fail_explained(c, code, what, text);
}

int sdk_client_no_answer(sdk_client *c, const char *what, const char *so) { return fail_explained(c, SDM_TIMEOUT, what, so); }

/* ---- lost connections ---- */

enum { EARLY_MS = 2000 };

/* A reason looks like "sasl_ssl://host:9092/1: Disconnected: ... (after 3ms in state UP)". */
static bool ended_early(const char *reason) {
  const char *age = strstr(reason, "(after ");
  return age && strstr(age, "in state UP") && strtol(age + strlen("(after "), NULL, 10) < EARLY_MS;
}

/* The number of the TLS alert that the peer has sent (RFC 8446), or 0. */
static long alert_of(const char *reason) {
  static const char PREFIX[] = "SSL alert number ";
  const char *found = strstr(reason, PREFIX);
  return found ? strtol(found + strlen(PREFIX), NULL, 10) : 0;
}

/* A broker or a proxy that ends a handshake like this has not rejected us. */
bool sdk_is_lost_connection(const char *reason) {
  enum { INTERNAL_ERROR = 80 };
  return strstr(reason, rd_kafka_err2str(E(_TRANSPORT))) ||
         strstr(reason, rd_kafka_err2str(E(_TIMED_OUT))) || strstr(reason, "unexpected eof") ||
         strstr(reason, "Disconnected") || strstr(reason, "SSL transport error") ||
         alert_of(reason) == INTERNAL_ERROR;
}

/* In TLS 1.3, a broker checks the client's certificate after the client has ended the handshake,
** so librdkafka reports the alert as a failure of the transport. */
bool sdk_is_tls_rejection(int err, const char *reason) {
  enum { HANDSHAKE_FAILURE = 40, ACCESS_DENIED = 49, DECRYPT_ERROR = 51, CERTIFICATE_NEEDED = 116 };
  if (err == E(_SSL)) return !sdk_is_lost_connection(reason);
  long alert = alert_of(reason);
  if (alert >= HANDSHAKE_FAILURE && alert <= ACCESS_DENIED) return true;
  return alert == DECRYPT_ERROR || alert == CERTIFICATE_NEEDED;
}

/* Kafka 4 rejects the nonce that librdkafka sent before 2.6.1, and blames the credentials. */
static bool has_old_scram(const char *reason) {
  return rd_kafka_version() < 0x02060100 && strstr(reason, "SASL authentication error") &&
         strstr(reason, "SCRAM");
}

/* Newer releases of librdkafka no longer guess why a connection was lost. */
const char *sdk_connection_hint(const char *reason) {
  bool disconnected = strstr(reason, "Disconnected");
  if (has_old_scram(reason)) return "; with Kafka 4, SCRAM needs librdkafka 2.6.1 or later";
  if (strstr(reason, "api.version.request")) return "; the port may not belong to a Kafka broker";
  if (strstr(reason, "certificate verify failed")) /* librdkafka blames only ssl.ca.location. */
    return "; the broker's certificate may also have expired, or be for another host name";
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
