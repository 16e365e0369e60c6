/* Explains lost connections. Newer releases of librdkafka only log them, and no longer guess at
** their cause, so the log is read and the guesses are made here. */
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

#include "base/mem.h"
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

/* More severe failures also reach the error callback, with their own codes. */
static void on_log(const rd_kafka_t *rk, int level, const char *facility, const char *text) {
  if (level <= LOG_ERR || strcmp(facility, "FAIL") != 0) return;
  sdk_note_error(rd_kafka_opaque(rk), RD_KAFKA_RESP_ERR__TRANSPORT, text);
}

/* The queue makes rd_kafka_poll deliver the log, on the client's own thread. */
int sdk_watched_handle_new(sdk_client *c, rd_kafka_type_t type, rd_kafka_conf_t *conf,
                           const sdk_setting *extra, rd_kafka_t **out) {
  if (!conf && !(conf = rd_kafka_conf_dup(c->conf))) return sdm_no_memory();
  rd_kafka_conf_set(conf, "log.queue", "true", NULL, 0);
  rd_kafka_conf_set(conf, "log.thread.name", "false", NULL, 0);
  rd_kafka_conf_set(conf, "log_level", "6", NULL, 0);
  rd_kafka_conf_set_log_cb(conf, on_log);
  int rc = sdk_handle_new(c, type, conf, extra, out);
  if (rc == 0) rd_kafka_set_log_queue(*out, NULL);
  return rc;
}
