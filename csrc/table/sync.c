#include "table/sync.h"

#include "base/clock.h"

/* A tombstone is purged only after the values that it deletes, so an empty table misses none.
** One below the log start does not matter either, since those values are dropped anyway. */
static bool may_have_missed(const sdm_sync_log *log, const sdm_sync_table *table) {
  int64_t unchecked = sdm_max(table->checked, log->start);
  return !table->is_empty && unchecked < log->end && log->purge_floor >= unchecked;
}

/* Compaction may remove an unread record in favor of one past the end of the read. That one lies
** below the cleaned end. A cluster does not report it, so there a second read must follow. */
static bool is_complete(const sdm_sync_log *log, const sdm_sync_table *table) {
  int64_t position = sdm_max(table->position, log->start);
  if (position == log->end) return true;
  if (log->cleaned_end < 0) return table->reads >= 2;
  return table->reads >= 1 && position >= log->cleaned_end;
}

sdm_sync_action sdm_sync_next(const sdm_sync_log *log, const sdm_sync_table *table) {
  if (table->position > log->end || table->start > log->start) return SDM_SYNC_AHEAD;
  if (may_have_missed(log, table)) return SDM_SYNC_MISSED;
  return is_complete(log, table) ? SDM_SYNC_FINISH : SDM_SYNC_READ;
}

int64_t sdm_sync_checked(const sdm_sync_log *log, const sdm_sync_table *table) {
  int64_t checked = sdm_max(sdm_max(table->checked, table->position), log->start);
  return log->cleaned_end < 0 ? checked : sdm_max(checked, log->purge_floor + 1);
}
