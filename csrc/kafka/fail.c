/* librdkafka's errors, and those of Kafka's protocol, as our codes.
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

/* The fencing errors of KIP-848, which librdkafka 2.0 passes on but has no names for. */
static bool is_old_member_epoch(int err) {
  enum { FENCED_MEMBER_EPOCH = 110, STALE_MEMBER_EPOCH = 113 };
  return err == FENCED_MEMBER_EPOCH || err == STALE_MEMBER_EPOCH;
}

bool sdk_passes(rd_kafka_resp_err_t err) {
  switch (err) {
    case E(_TRANSPORT): case E(_ALL_BROKERS_DOWN): case E(_RESOLVE): case E(_WAIT_COORD): case E(_WAIT_CACHE): case E(_IN_PROGRESS):
    case E(BROKER_NOT_AVAILABLE): case E(LEADER_NOT_AVAILABLE): case E(NOT_LEADER_FOR_PARTITION): case E(REPLICA_NOT_AVAILABLE):
    case E(NETWORK_EXCEPTION): case E(COORDINATOR_LOAD_IN_PROGRESS): case E(COORDINATOR_NOT_AVAILABLE): case E(NOT_COORDINATOR):
    case E(NOT_CONTROLLER): case E(NOT_ENOUGH_REPLICAS): case E(NOT_ENOUGH_REPLICAS_AFTER_APPEND): case E(OFFSET_NOT_AVAILABLE):
    case E(_UNSUPPORTED_FEATURE): /* any address is asked: another may be a broker's */
    case E(FENCED_LEADER_EPOCH): case E(UNKNOWN_LEADER_EPOCH): case E(STALE_BROKER_EPOCH): case E(_UNKNOWN_BROKER):
    case E(PREFERRED_LEADER_NOT_AVAILABLE): case E(ELIGIBLE_LEADERS_NOT_AVAILABLE): return true;
    default: return false;
  }
}

static int record_code(rd_kafka_resp_err_t err) {
  switch (err) {
    case E(OFFSET_OUT_OF_RANGE): case E(_AUTO_OFFSET_RESET): return SDM_OFFSET_OUT_OF_RANGE;
    case E(UNKNOWN_TOPIC_OR_PART): case E(_UNKNOWN_TOPIC): return SDM_UNKNOWN_TOPIC;
    case E(_UNKNOWN_PARTITION): return SDM_UNKNOWN_PARTITION;
    case E(MSG_SIZE_TOO_LARGE): case E(INVALID_MSG_SIZE): case E(RECORD_LIST_TOO_LARGE): return SDM_TOO_LARGE;
    case E(INVALID_RECORD): return SDM_INVALID_RECORD;
    case E(INVALID_TIMESTAMP): return SDM_INVALID_TIMESTAMP;
    case E(INVALID_MSG): case E(_BAD_MSG): case E(_BAD_COMPRESSION): return SDM_CORRUPT;
    case E(_QUEUE_FULL): return SDM_BUSY;
    default: return 0;
  }
}

static int refusal_code(rd_kafka_resp_err_t err) {
  switch (err) {
    case E(_AUTHENTICATION): case E(_SSL): case E(SASL_AUTHENTICATION_FAILED): case E(UNSUPPORTED_SASL_MECHANISM): case E(ILLEGAL_SASL_STATE):
    case E(TOPIC_AUTHORIZATION_FAILED): case E(GROUP_AUTHORIZATION_FAILED): case E(CLUSTER_AUTHORIZATION_FAILED):
    case E(TRANSACTIONAL_ID_AUTHORIZATION_FAILED): return SDM_UNAUTHORIZED;
    case E(TOPIC_ALREADY_EXISTS): return SDM_EXISTS;
    case E(POLICY_VIOLATION): case E(INVALID_PARTITIONS): case E(INVALID_REPLICATION_FACTOR): return SDM_POLICY;
    case E(INVALID_CONFIG): case E(TOPIC_EXCEPTION): case E(INVALID_REQUEST): case E(_INVALID_ARG):
    case E(INVALID_GROUP_ID): case E(OFFSET_METADATA_TOO_LARGE): return SDM_MISUSE;
    case E(NON_EMPTY_GROUP): case E(GROUP_SUBSCRIBED_TO_TOPIC): return SDM_BUSY;
    case E(GROUP_ID_NOT_FOUND): return SDM_NOT_FOUND;
    case E(UNSUPPORTED_VERSION): case E(UNSUPPORTED_COMPRESSION_TYPE): case E(_NOT_IMPLEMENTED):
    case E(UNSUPPORTED_FOR_MESSAGE_FORMAT): return SDM_UNSUPPORTED;
    case E(ILLEGAL_GENERATION): case E(UNKNOWN_MEMBER_ID): case E(REBALANCE_IN_PROGRESS): case E(FENCED_INSTANCE_ID): case E(_FENCED):
    case E(_ASSIGNMENT_LOST): case E(_STATE): return SDM_FENCED;
    default: return 0;
  }
}

int sdk_code(rd_kafka_resp_err_t err) {
  if (err == E(NO_ERROR)) return 0;
  if (is_old_member_epoch(err)) return SDM_FENCED;
  if (sdk_passes(err) || err == E(_DESTROY)) return SDM_UNAVAILABLE;
  switch (err) {
    case E(_TIMED_OUT): case E(_MSG_TIMED_OUT): case E(_TIMED_OUT_QUEUE): case E(REQUEST_TIMED_OUT):
    case E(_PURGE_QUEUE): case E(_PURGE_INFLIGHT): return SDM_TIMEOUT;      /* given up when the time was over */
    default: break;
  }
  int code = record_code(err);
  if (code == 0) code = refusal_code(err);
  return code ? code : SDM_IO;
}

/* Where librdkafka's words do not tell what to do, ours. */
static const char *words_of(rd_kafka_resp_err_t err) {
  if (is_old_member_epoch(err)) return "the member epoch is out of date; call poll() to refresh the assignment";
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
  if (c->note.code == SDM_UNAUTHORIZED) code = SDM_UNAUTHORIZED;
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

/* Newer releases of librdkafka no longer guess why a connection was lost. */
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
