#include "store/key_removals.h"

#include "log/key_removals.h"
#include "store/topic.h"

int64_t sdm_topic_key_removals(sdm_topic *t, int64_t now) {
  sdm_log *const *logs;
  int count = sdm_topic_logs(t, now, &logs);
  if (count < 0) return count;
  int64_t sum = 0;
  for (int p = 0; p < count; p++) sum += sdm_log_key_removals(logs[p]);
  return sum;
}
