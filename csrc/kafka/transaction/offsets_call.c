#include "kafka/transaction/offsets_call.h"

#include "base/mem.h"
#include "os/thread.h"

struct sdk_offsets_call {
  rd_kafka_t *producer;
  rd_kafka_topic_partition_list_t *offsets;
  rd_kafka_consumer_group_metadata_t *member;
  int timeout_ms;
  sdm_thread thread;
  sdm_mutex lock; /* for the fields below */
  sdm_cond returned;
  bool has_returned, is_abandoned;
  rd_kafka_error_t *result;
};

static void free_call(sdk_offsets_call *call) {
  rd_kafka_consumer_group_metadata_destroy(call->member);
  rd_kafka_topic_partition_list_destroy(call->offsets);
  sdm_cond_destroy(&call->returned);
  sdm_mutex_destroy(&call->lock);
  sdm_free(call);
}

static void discard(sdk_offsets_call *call) {
  rd_kafka_t *producer = call->producer;
  sdk_taken(call->result);
  free_call(call);
  sdk_handle_end(producer, true);
}

static void *run(void *argument) {
  sdk_offsets_call *call = argument;
  rd_kafka_error_t *result = rd_kafka_send_offsets_to_transaction(call->producer, call->offsets,
                                                                  call->member, call->timeout_ms);
  sdm_mutex_lock(&call->lock);
  call->result = result;
  call->has_returned = true;
  bool is_abandoned = call->is_abandoned;
  sdm_cond_broadcast(&call->returned);
  sdm_mutex_unlock(&call->lock);
  if (is_abandoned) discard(call);
  return NULL;
}

int sdk_offsets_call_start(rd_kafka_t *producer, rd_kafka_topic_partition_list_t *offsets,
                           rd_kafka_consumer_group_metadata_t *member, int timeout_ms,
                           sdk_offsets_call **out) {
  sdk_offsets_call *call = sdm_calloc(1, sizeof *call);
  if (!call || sdm_cond_init(&call->returned) < 0) {
    sdm_free(call);
    rd_kafka_consumer_group_metadata_destroy(member);
    rd_kafka_topic_partition_list_destroy(offsets);
    return sdm_no_memory();
  }
  sdm_mutex_init(&call->lock);
  call->producer = producer;
  call->offsets = offsets;
  call->member = member;
  call->timeout_ms = timeout_ms;
  int rc = sdm_thread_start(&call->thread, run, call);
  if (rc < 0) {
    free_call(call);
    return rc;
  }
  *out = call;
  return 0;
}

bool sdk_offsets_call_wait(sdk_offsets_call *call, int timeout_ms) {
  sdm_mutex_lock(&call->lock);
  if (!call->has_returned) sdm_cond_wait(&call->returned, &call->lock, timeout_ms);
  bool has_returned = call->has_returned;
  sdm_mutex_unlock(&call->lock);
  return has_returned;
}

rd_kafka_error_t *sdk_offsets_call_finish(sdk_offsets_call *call) {
  sdm_thread_join(&call->thread);
  rd_kafka_error_t *result = call->result;
  free_call(call);
  return result;
}

void sdk_offsets_call_abandon(sdk_offsets_call *call) {
  sdm_thread thread = call->thread; /* The thread may free the call once it is unlocked. */
  sdm_mutex_lock(&call->lock);
  bool has_returned = call->has_returned;
  call->is_abandoned = !has_returned;
  sdm_mutex_unlock(&call->lock);
  if (!has_returned) {
    sdm_thread_join_within(&thread, 0);
    return;
  }
  sdm_thread_join(&thread);
  discard(call);
}
