/* Requests about topics and their configs. */
#include "kafka/admin.h"

#include <stdio.h>

#include "base/mem.h"
#include "kafka/topic/new_topics.h"
#include "kafka/request.h"

enum { TEXT = 300 };

static void only_check(sdk_request *r, bool dry) {
  char text[TEXT];
  if (dry) rd_kafka_AdminOptions_set_validate_only(r->options, 1, text, sizeof text);
}

/* ---- topics ---- */

static int judge_topics(sdk_request *r, const rd_kafka_topic_result_t **results, size_t count) {
  if (count < 1) return sdm_fail(SDM_IO, "%s: the broker's response omits the topic", r->what);
  rd_kafka_resp_err_t err = rd_kafka_topic_result_error(results[0]);
  return err ? sdk_fail(r->client, err, rd_kafka_topic_result_error_string(results[0]), "%s", r->what) : 0;
}

static int judge_creation(sdk_request *r) {
  size_t n;
  const rd_kafka_topic_result_t **list = rd_kafka_CreateTopics_result_topics(rd_kafka_event_CreateTopics_result(r->event), &n);
  return judge_topics(r, list, n);
}

static int judge_deletion(sdk_request *r) {
  size_t n;
  const rd_kafka_topic_result_t **list = rd_kafka_DeleteTopics_result_topics(rd_kafka_event_DeleteTopics_result(r->event), &n);
  return judge_topics(r, list, n);
}

static int judge_growth(sdk_request *r) {
  size_t n;
  const rd_kafka_topic_result_t **list = rd_kafka_CreatePartitions_result_topics(rd_kafka_event_CreatePartitions_result(r->event), &n);
  return judge_topics(r, list, n);
}

int sdk_create_topic(sdk_client *c, const char *topic, int32_t partitions, int32_t replication, const sdk_setting *configs, size_t count, bool dry, sdk_request **out) {
  char text[TEXT];
  rd_kafka_NewTopic_t *wanted = rd_kafka_NewTopic_new(topic, partitions, replication, text, sizeof text);
  if (!wanted) return sdm_fail(SDM_MISUSE, "create topic '%.250s': %s", topic, text);
  for (size_t i = 0; i < count; i++) rd_kafka_NewTopic_set_config(wanted, configs[i].name, configs[i].value);
  int rc = sdk_request_new(c, RD_KAFKA_ADMIN_OP_CREATETOPICS, judge_creation, "create topic", topic, out);
  if (rc == 0) {
    only_check(*out, dry);
    rd_kafka_CreateTopics(c->asking, &wanted, 1, (*out)->options, (*out)->queue);
  }
  rd_kafka_NewTopic_destroy(wanted);
  return rc;
}

int sdk_delete_topic(sdk_client *c, const char *topic, sdk_request **out) {
  sdk_new_topics_remove(c, topic);
  rd_kafka_DeleteTopic_t *unwanted = rd_kafka_DeleteTopic_new(topic);
  int rc = sdk_request_new(c, RD_KAFKA_ADMIN_OP_DELETETOPICS, judge_deletion, "delete topic", topic, out);
  if (rc == 0) rd_kafka_DeleteTopics(c->asking, &unwanted, 1, (*out)->options, (*out)->queue);
  rd_kafka_DeleteTopic_destroy(unwanted);
  return rc;
}

int sdk_grow_topic(sdk_client *c, const char *topic, int32_t partitions, bool dry, sdk_request **out) {
  char text[TEXT];
  rd_kafka_NewPartitions_t *more = rd_kafka_NewPartitions_new(topic, (size_t)partitions, text, sizeof text);
  if (!more) return sdm_fail(SDM_MISUSE, "add partitions to topic '%.250s': %s", topic, text);
  int rc = sdk_request_new(c, RD_KAFKA_ADMIN_OP_CREATEPARTITIONS, judge_growth, "add partitions to topic", topic, out);
  if (rc == 0) {
    only_check(*out, dry);
    rd_kafka_CreatePartitions(c->asking, &more, 1, (*out)->options, (*out)->queue);
  }
  rd_kafka_NewPartitions_destroy(more);
  return rc;
}

/* ---- records ---- */

static const rd_kafka_topic_partition_t *deleted_from(const sdk_request *r) {
  const rd_kafka_topic_partition_list_t *list = rd_kafka_DeleteRecords_result_offsets(rd_kafka_event_DeleteRecords_result(r->event));
  return list->cnt > 0 ? &list->elems[0] : NULL;
}

static int judge_records(sdk_request *r) {
  const rd_kafka_topic_partition_t *of = deleted_from(r);
  if (!of) return sdm_fail(SDM_IO, "%s: the broker's response omits the partition", r->what);
  const char *why = of->err == RD_KAFKA_RESP_ERR_POLICY_VIOLATION ? "records of a topic with cleanup.policy=compact are deleted by tombstones only; add delete to the policy" : NULL;
  return of->err ? sdk_fail(r->client, of->err, why, "%s", r->what) : 0;
}

int sdk_delete_records(sdk_client *c, const char *topic, int32_t partition, int64_t before, sdk_request **out) {
  rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
  rd_kafka_topic_partition_list_add(list, topic, partition)->offset = before;
  rd_kafka_DeleteRecords_t *unwanted = rd_kafka_DeleteRecords_new(list);
  int rc = sdk_request_new(c, RD_KAFKA_ADMIN_OP_DELETERECORDS, judge_records, "delete records of topic", topic, out);
  if (rc == 0) rd_kafka_DeleteRecords(c->asking, &unwanted, 1, (*out)->options, (*out)->queue);
  rd_kafka_DeleteRecords_destroy(unwanted);
  rd_kafka_topic_partition_list_destroy(list);
  return rc;
}

int64_t sdk_deleted_up_to(const sdk_request *r) { return deleted_from(r)->offset; }

/* ---- configs ---- */

static int judge_resource(sdk_request *r, const rd_kafka_ConfigResource_t *of) {
  rd_kafka_resp_err_t err = rd_kafka_ConfigResource_error(of);
  if (sdk_code(err) == SDM_UNKNOWN_TOPIC) {
    int rc = sdk_new_topics_check(r->client, rd_kafka_ConfigResource_name(of));
    if (rc < 0) return rc;
  }
  return err ? sdk_fail(r->client, err, rd_kafka_ConfigResource_error_string(of), "%s", r->what) : 0;
}

static const rd_kafka_ConfigResource_t *described(const sdk_request *r) {
  size_t n;
  const rd_kafka_ConfigResource_t **list = rd_kafka_DescribeConfigs_result_resources(rd_kafka_event_DescribeConfigs_result(r->event), &n);
  return n > 0 ? list[0] : NULL;
}

static int judge_description(sdk_request *r) {
  const rd_kafka_ConfigResource_t *of = described(r);
  return of ? judge_resource(r, of) : sdm_fail(SDM_IO, "%s: the broker's response omits the topic", r->what);
}

int sdk_describe_topic(sdk_client *c, const char *topic, sdk_request **out) {
  rd_kafka_ConfigResource_t *of = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topic);
  int rc = sdk_request_new(c, RD_KAFKA_ADMIN_OP_DESCRIBECONFIGS, judge_description, "describe topic", topic, out);
  if (rc == 0) rd_kafka_DescribeConfigs(c->asking, &of, 1, (*out)->options, (*out)->queue);
  rd_kafka_ConfigResource_destroy(of);
  return rc;
}

static sdk_source source_of(const rd_kafka_ConfigEntry_t *e) {
  switch (rd_kafka_ConfigEntry_source(e)) {
    case RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG: return SDK_SOURCE_TOPIC;
    case RD_KAFKA_CONFIG_SOURCE_DYNAMIC_BROKER_CONFIG: case RD_KAFKA_CONFIG_SOURCE_DYNAMIC_DEFAULT_BROKER_CONFIG:
    case RD_KAFKA_CONFIG_SOURCE_STATIC_BROKER_CONFIG: return SDK_SOURCE_BROKER;
    default: return SDK_SOURCE_DEFAULT;
  }
}

bool sdk_config_at(const sdk_request *r, size_t i, sdk_config *out) {
  size_t n;
  const rd_kafka_ConfigEntry_t **list = rd_kafka_ConfigResource_configs(described(r), &n);
  if (i >= n) return false;
  out->name = rd_kafka_ConfigEntry_name(list[i]);
  out->value = rd_kafka_ConfigEntry_value(list[i]);
  out->source = source_of(list[i]);
  return true;
}

static int judge_alteration(sdk_request *r) {
  size_t n;
  const rd_kafka_ConfigResource_t **list = rd_kafka_AlterConfigs_result_resources(rd_kafka_event_AlterConfigs_result(r->event), &n);
  return n > 0 ? judge_resource(r, list[0]) : sdm_fail(SDM_IO, "%s: the broker's response omits the topic", r->what);
}

int sdk_set_configs(sdk_client *c, const char *topic, const sdk_setting *configs, size_t count, bool dry, sdk_request **out) {
  rd_kafka_ConfigResource_t *of = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topic);
  for (size_t i = 0; i < count; i++) rd_kafka_ConfigResource_set_config(of, configs[i].name, configs[i].value);
  int rc = sdk_request_new(c, RD_KAFKA_ADMIN_OP_ALTERCONFIGS, judge_alteration, "configure topic", topic, out);
  if (rc == 0) {
    only_check(*out, dry);
    rd_kafka_AlterConfigs(c->asking, &of, 1, (*out)->options, (*out)->queue);
  }
  rd_kafka_ConfigResource_destroy(of);
  return rc;
}
