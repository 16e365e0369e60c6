---@meta
-- Annotations (LuaCATS): what store:maintain, topic:compact, topic:stats and store:verify report. Nothing requires this file.

---@class sediment.unread_loss records that were deleted before a group of retention.groups had read them
---@field group string
---@field topic string
---@field partition integer
---@field records integer

---@class sediment.maintain_report
---@field rolled integer segments rolled by age
---@field sealed integer stages written to their segments
---@field segments integer segments that retention took
---@field bytes integer their bytes
---@field cleaned integer partitions cleaned
---@field tombstones_removed integer
---@field expired integer keys that policy scripts deleted: tombstones appended
---@field corrupt integer batches with a bad checksum that cleaning met: their partition is left as it was
---@field uncleanable integer compacted partitions that could not be cleaned, for damage or a failure
---@field files_deleted integer files whose deletion delay was over
---@field flushed integer partitions made durable
---@field failed integer partitions on which something failed
---@field offsets_expired integer commits of consumer groups that nobody uses any more, and of topics that are gone
---@field lost? sediment.unread_loss[]
---@field reason? string what failed last
---@field code? sediment.code the code of that failure

---@class sediment.problem
---@field topic? string nil: of a file of the store's own
---@field partition? integer
---@field file string its path
---@field position? integer of a byte in it
---@field offset? integer from which records are affected
---@field code sediment.code `corrupt`; `not_found`, `io`, `unsupported`
---@field message string
---@field harm "data"|"derived" records; or an index or another side file, which the next opening makes anew

---@class sediment.verify_report
---@field ok boolean there are no problems
---@field topics integer that were looked at
---@field partitions integer
---@field segments integer
---@field batches integer that are whole
---@field records integer in them, and staged
---@field bytes integer of those batches
---@field problems sediment.problem[] at most 1,000
---@field dropped integer problems beyond those

---@class sediment.compact_report
---@field partitions integer cleaned; 0: there was nothing to do
---@field records_read integer
---@field records_written integer
---@field bytes_read integer
---@field bytes_written integer
---@field tombstones_removed integer
---@field keyless_dropped integer records without key, which compaction drops as Kafka does
---@field expired integer keys that a policy script deleted: tombstones appended
---@field corrupt integer batches with a bad checksum: their partition is left as it was
---@field seconds number

return {}

---@class sediment.partition_stats
---@field log_start_offset integer
---@field log_end_offset integer
---@field durable_offset integer
---@field size integer bytes
---@field segments integer
---@field clean_offset integer where the next cleaning begins
---@field dirty_ratio number
---@field purge_floor integer highest offset of any tombstone that was removed; -1: none was
---@field last_stable_offset integer where readers of committed records end: the log end, or where a transaction that is open begins
---@field truncated_bytes integer cut from the tail at the last opening, or left out by import; of a bare partition: behind its end
---@field corrupt_batches integer times that recovery, since the opening, or cleaning met a damaged batch; reading does not count
---@field keyless_dropped integer by cleaning, since the opening
---@field uncleanable? sediment.code why the last cleaning failed, such as "corrupt": store:verify() says where. nil: it did not. The
---partition is retained as ever, compact and maintain try it each time, the background after log.cleaner.backoff.ms, twice that, ..., an
---hour. Ends with a cleaning that does not fail, and when all processes have closed the store
---@field retention_failed? sediment.code why the last retention failed, such as "policy"; nil: it did not
---@field cleaned_ms integer time of the last cleaning that did not fail, whether it found anything to do or not; -1: none since the opening

---@class sediment.topic_stats
---@field partitions table<integer, sediment.partition_stats> from 0
