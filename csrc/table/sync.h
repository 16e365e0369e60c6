/* The rule by which every kind of table follows a partition: read on, finish or rebuild.
**
** Others compact and delete while a table reads. The table therefore asks before its first read
** and again after each one, with bounds that it has fetched after that read.
*/
#ifndef SDM_TABLE_SYNC_H
#define SDM_TABLE_SYNC_H

#include <stdbool.h>
#include <stdint.h>

typedef struct sdm_sync_log {
  int64_t start, end;
  int64_t purge_floor; /* rises before a tombstone is removed */
  int64_t cleaned_end; /* rises before a superseded record is removed; -1 on a cluster */
} sdm_sync_log;

typedef struct sdm_sync_table {
  int64_t position; /* the next offset to apply */
  int64_t checked;  /* no tombstone below this offset was missed */
  int64_t start;    /* the log start that it has seen, or -1 */
  bool is_empty;    /* it has applied no record of the partition */
  int reads;        /* to the end of the log, in this update */
} sdm_sync_table;

typedef enum sdm_sync_action {
  SDM_SYNC_READ,
  SDM_SYNC_FINISH,
  SDM_SYNC_AHEAD, /* rebuild: the log was restored or recreated */
  SDM_SYNC_MISSED /* rebuild: a tombstone may have been removed before it was read */
} sdm_sync_action;

/* Unless it must rebuild, the table continues at the log start or its position, whichever is
** higher, and drops its records below the log start. */
sdm_sync_action sdm_sync_next(const sdm_sync_log *log, const sdm_sync_table *table);

/* The table's `checked` after such an action. */
int64_t sdm_sync_checked(const sdm_sync_log *log, const sdm_sync_table *table);

#endif
