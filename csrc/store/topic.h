/* A topic handle, private to this layer. */
#ifndef SDM_STORE_TOPIC_H
#define SDM_STORE_TOPIC_H

#include "catalog/store.h"
#include "log/write/write.h"

struct sdm_topic {
  sdm_store *store;
  sdm_topic_entry entry;                   /* as of `generation` */
  sdm_log_config config;                   /* effective */
  uint64_t generation;                     /* of the topics file */
  sdm_log **logs;                          /* references, NULL where not opened yet; entry.partitions of them */
  int32_t log_count;
  uint32_t round_robin;
  sdm_buf scratch;
  sdm_append_cache append_cache;
  int64_t metadata_checked_ms;
  bool catch_up_enabled;
};

/* Before each operation: closed, forked, deleted; configs that others changed are taken over. */
int sdm_topic_check(sdm_topic *t);

/* Appends if the records from offset `since` on are all in the append buffer and have other keys, which is checked under the append lock.
** Returns 1 and the offset, 0 if nothing was appended, or an error. */
int sdm_topic_append_if(sdm_topic *t, const sdm_record *r, int32_t partition, int64_t since, unsigned flags, int64_t now, int64_t *offset);

/* Like sdm_topic_log for every partition, with one check of the topic. Returns their number. */
int sdm_topic_logs(sdm_topic *t, int64_t now, sdm_log *const **out);

/* A new topic's entry, which nothing lists yet; under the topics lock. */
int sdm_topic_entry_make(sdm_store *s, const char *name, const sdm_settings *config, sdm_topic_entry *out);

int sdm_store_finish_deletions(sdm_store *s, int64_t now); /* of topics that are marked as deleted */

#endif
