-- The internal topic with what is known about jobs besides their offsets. docs/format.md has its
-- records.
return {
  NAME = "__sediment_jobs",
  CONFIG = {
    cleanup_policy = "compact", partitions = 1, segment_bytes = 1024 * 1024,
    min_compaction_lag_ms = 0,
  },
}
