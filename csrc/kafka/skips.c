#include "kafka/skips.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"

typedef struct sdk_expected {
  int32_t partition;
  int64_t next;
  int64_t skipped_from, skipped_to; /* equal once they are reported */
  char topic[256];
} expected;

static bool is_of(const expected *e, const char *topic, int32_t partition) {
  return e->partition == partition && strcmp(e->topic, topic) == 0;
}

static expected *find(sdk_skips *s, const char *topic, int32_t partition) {
  for (size_t tried = 0; tried < s->count; tried++) {
    if (is_of(&s->items[s->last], topic, partition)) return &s->items[s->last];
    s->last = (s->last + 1) % s->count;
  }
  return NULL;
}

static expected *add(sdk_skips *s, const char *topic, int32_t partition) {
  expected *items = sdm_realloc(s->items, (s->count + 1) * sizeof *items);
  if (!items) return NULL;
  s->items = items;
  expected *e = &items[s->count++];
  *e = (expected){.partition = partition};
  snprintf(e->topic, sizeof e->topic, "%s", topic);
  return e;
}

void sdk_skips_expect(sdk_skips *s, const char *topic, int32_t partition, int64_t offset) {
  expected *e = find(s, topic, partition);
  if (!e) e = add(s, topic, partition);
  if (e) e->next = offset;
}

void sdk_skips_note(sdk_skips *s, rd_kafka_t *rk, const rd_kafka_message_t *message) {
  expected *e = find(s, rd_kafka_topic_name(message->rkt), message->partition);
  if (!e) return;
  int64_t from = e->next, start, end;
  e->next = message->err ? message->offset : message->offset + 1;
  if (from < 0 || message->offset <= from) return;
  /* Each fetch response has the log start, so this sends no request. */
  if (rd_kafka_get_watermark_offsets(rk, e->topic, e->partition, &start, &end)) return;
  if (start <= from || start > message->offset) return;
  e->skipped_from = from;
  e->skipped_to = start;
  s->has_unreported = true;
}

bool sdk_skips_take(sdk_skips *s, sdk_place *from, int64_t *log_start) {
  for (size_t i = 0; s->has_unreported && i < s->count; i++) {
    expected *e = &s->items[i];
    if (e->skipped_from == e->skipped_to) continue;
    *from = (sdk_place){.topic = e->topic, .partition = e->partition, .offset = e->skipped_from};
    *log_start = e->skipped_from = e->skipped_to;
    return true;
  }
  s->has_unreported = false;
  return false;
}

void sdk_skips_free(sdk_skips *s) { sdm_free(s->items); }
