-- How far a mirror is. It commits this with its records, as a record of the target's topic
-- __sediment_mirrors, which is compacted and therefore never expires. FORMAT.md specifies the text.
local errors = require "sediment.base.errors"
local legacy = require "sediment.mirror.progress.legacy"
local position = require "sediment.topic.position"

local Progress = {}

--- The position in one partition of the source, and what the mirror knows beside it.
---@class sediment.mirror.partition: sediment.position
---@field read_ms integer when the offset was last known to be the log end
---@field last_ms? integer the timestamp of the last mirrored record
---@field digest? string of all mirrored records
---@field sent? integer the least offset that the last record has in the target (target_check.lua)
---@field sent_digest? string
---@field replay_end? integer records before it may have been sent before (resent_records.lua)
---@field gap? integer for a row mirror, the offset after the last missing ones
---@field gap_end? integer the log end when it met those
---@field doubt_end? integer the offset when the source came into doubt (script_deletions.lua)
---@field doubt_last_ms? integer `last_ms` at that time
---@field is_from_0_3? boolean release 0.3.0 has saved it

---@class sediment.mirror.progress
---@field partitions table<integer, sediment.mirror.partition> by number
---@field topic string of the source
---@field id string the topic id of a local source, or else its cluster's id
---@field store_id? string of the source's store or cluster
---@field compacted? integer 1 if the source was compacted
---@field source_topic_id? string of a source on a cluster, if librdkafka reports it
---@field origin? string the backup that the source was restored from
---@field target_id? string the topic id of a local target
---@field target_topic_id? string of a target on a cluster, if librdkafka reports it
---@field target_position? sediment.position after one of its records in a cluster's shared topic
---@field target_partition? integer of that record
---@field target_bytes? integer the size of that record's commit
---@field records integer
---@field lost integer
---@field rejected integer
---@field reconcile? "keys"|"values" what must be compared once the mirror has caught up
---@field recreated_ms? integer when a recreated source was noticed, until that comparison
---@field doubt_ms? integer the source may have been rolled back since then, until that comparison
---@field clusters? string the source ids of clusters whose records were forwarded (origins.lua)
---@field copied? string where a copy of the source ends in the target; its records have no header
---@field mutual? integer 1 if the target is mirrored back to the source
---@field rows? integer the target's partitions; this and the rest are for a row mirror (rows/)
---@field lacks? "events"|"snapshot" why the source does not have every row
---@field needs_snapshot? integer 1 until a recreated source has shown one (snapshot_check.lua)
---@field truncated? string the position of the newest truncation
---@field table? string see rows/table_info.lua
---@field columns? string of the key
---@field shape? string of the keys' bytes
---@field skipped? string digests of the keys whose last event is a dead letter
---@field path? string a digest of the source's directory or address
---@field moves? integer 1 if the events of a row may be in several partitions

local HEAD = "mirror 1"
local ABSENT = "/"
local UNREADABLE = "the mirror's progress in the target is corrupt, or of a later release"

-- The machines of a fleet are upgraded one at a time, and read each other's progress in a cluster.
-- So no field moves. Only legacy.lua uses those whose names begin with old_.
local FIELDS = {
  "topic", "id", "origin", "target_id", "records", "lost", "rejected", "reconcile", "recreated_ms",
  "clusters", "copied", "mutual", "doubt_ms", "old_target", "rows", "lacks", "truncated", "table",
  "columns", "shape", "moves", "skipped", "path", "source_topic_id", "target_topic_id",
  "target_position", "target_partition", "target_bytes", "store_id", "needs_snapshot",
  "compacted",
}
local PARTITION_FIELDS = {
  "offset", "checked", "read_ms", "position", "old_first_digest", "old_last", "old_last_digest",
  "old_samples", "digest", "sent", "sent_digest", "replay_end", "gap", "gap_end", "last_ms",
  "doubt_end", "doubt_last_ms",
}
local BESIDE_POSITION = {
  "read_ms", "digest", "sent", "sent_digest", "replay_end", "gap", "gap_end", "last_ms",
  "doubt_end", "doubt_last_ms",
}
local IS_NUMBER = {
  records = true, lost = true, rejected = true, recreated_ms = true, mutual = true, doubt_ms = true,
  rows = true, moves = true, target_partition = true, target_bytes = true, offset = true,
  checked = true, read_ms = true, old_last = true, sent = true, replay_end = true, gap = true,
  gap_end = true, last_ms = true, doubt_end = true, doubt_last_ms = true, needs_snapshot = true,
  compacted = true,
}

-- `derived` has the fields that are not saved as they are in `values`.
local function encode_line(names, values, derived)
  local words = {}
  for i, name in ipairs(names) do
    local value = derived[name] or values[name] or ABSENT
    words[i] = type(value) == "number" and ("%.0f"):format(value) or value
  end
  return table.concat(words, " ")
end

local function decode_line(names, line, required)
  local values, next_word = {}, line:gmatch "[^ ]+"
  for _, name in ipairs(names) do
    local word = next_word()
    if not word then break end
    if IS_NUMBER[name] then
      values[name] = tonumber(word)
    elseif word ~= ABSENT then
      values[name] = word
    end
  end
  for _, name in ipairs(required) do
    if not values[name] then errors.fail("corrupt", UNREADABLE) end
  end
  return values
end

---@param progress sediment.mirror.progress
---@return string
function Progress.encode(progress)
  local in_target = progress.target_position and position.encode(progress.target_position)
  local lines = { HEAD, encode_line(FIELDS, progress, { target_position = in_target }) }
  local p = 0
  while progress.partitions[p] do
    local part = progress.partitions[p]
    local derived = { checked = part.floor + 1, position = position.encode(part) }
    table.insert(lines, encode_line(PARTITION_FIELDS, part, derived))
    p = p + 1
  end
  return table.concat(lines, "\n")
end

local function decode_partition(line)
  local values = decode_line(PARTITION_FIELDS, line, { "offset", "checked", "read_ms" })
  local part = position.decode(values.position or "") or legacy.source_position(values)
  for _, name in ipairs(BESIDE_POSITION) do part[name] = values[name] end
  return part
end

--- Fails for a text that neither this release nor an earlier one has written.
---@param text string
---@return sediment.mirror.progress
function Progress.decode(text)
  local head, fields, rest = text:match "^([^\n]*)\n([^\n]*)(.*)$"
  if head ~= HEAD then errors.fail("corrupt", UNREADABLE) end
  local progress = decode_line(FIELDS, fields, { "topic", "id", "records", "lost", "rejected" })
  local in_target = progress.target_position --[[@as string?]]
  progress.target_position = in_target and position.decode(in_target)
  legacy.convert_target_position(progress)
  progress.partitions = {}
  local p = 0
  for line in rest:gmatch "[^\n]+" do
    progress.partitions[p] = decode_partition(line)
    p = p + 1
  end
  return progress
end

--- The fingerprint of the first mirrored record, if there is one.
---@param part sediment.mirror.partition
---@return sediment.fingerprint?
function Progress.first(part) return part.fingerprints and part.fingerprints[1] end

--- The same of the last one.
---@param part sediment.mirror.partition
---@return sediment.fingerprint?
function Progress.last(part) return part.fingerprints and part.fingerprints[#part.fingerprints] end

--- The next offset to read, also in a partition that the progress does not have yet.
---@param progress sediment.mirror.progress
---@param p integer
---@return integer
function Progress.offset(progress, p)
  local part = progress.partitions[p]
  return part and part.offset or 0
end

--- By partition, the offset in the target before which records are this source's without a header.
---@param progress sediment.mirror.progress
---@return table<integer, number>
function Progress.copied(progress)
  local ends, p = {}, 0
  for word in (progress.copied or ""):gmatch "%d+" do
    ends[p] = tonumber(word)
    p = p + 1
  end
  return ends
end

--- Asks for a comparison of keys, unless one of values is due.
---@param progress sediment.mirror.progress
function Progress.request_key_comparison(progress)
  progress.reconcile = progress.reconcile or "keys"
end

--- Asks for a comparison of values, because the source may have other records than were mirrored.
---@param progress sediment.mirror.progress
function Progress.doubt_source(progress)
  progress.reconcile = "values"
  if progress.doubt_ms then return end
  progress.doubt_ms = 0
  for _, part in pairs(progress.partitions) do
    progress.doubt_ms = math.max(progress.doubt_ms, part.read_ms)
    part.doubt_end, part.doubt_last_ms = part.offset, part.last_ms
  end
end

--- Call when the requested comparison is done.
---@param progress sediment.mirror.progress
function Progress.end_comparison(progress)
  progress.reconcile, progress.recreated_ms, progress.doubt_ms = nil, nil, nil
  for _, part in pairs(progress.partitions) do part.doubt_end, part.doubt_last_ms = nil, nil end
end

return Progress
