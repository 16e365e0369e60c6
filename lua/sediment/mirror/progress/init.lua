-- How far a mirror is. It commits this with its records, as a record of the target's topic
-- __sediment_mirrors, which is compacted and therefore never expires. See docs/format.md.
local errors = require "sediment.base.errors"

local progress = {}

---@class sediment.mirror.partition
---@field position integer the next offset to read
---@field checked integer a purged tombstone below this offset was not missed
---@field read_ms integer when the position was last known to be the log end
---@field first? integer the offset of the first mirrored record
---@field first_digest? string
---@field last? integer the offset of the last one
---@field last_digest? string
---@field last_ms? integer its timestamp
---@field samples? string offsets and digests of a few records between those (samples.lua)
---@field digest? string of all of them
---@field sent? integer the least offset that the last record has in the target (arrivals.lua)
---@field sent_digest? string
---@field gap? integer for a row mirror, the offset after the last missing ones
---@field gap_end? integer the log end when it met those
---@field replay_end? integer records before it may have been sent before (replay.lua)

---@class sediment.mirror.progress
---@field topic string of the source
---@field id string the source's topic id, or its cluster's id
---@field origin? string the backup that the source was restored from
---@field target_id? string the topic id of a local target
---@field records integer
---@field lost integer
---@field rejected integer
---@field reconcile? "keys"|"values" what must be compared once the mirror has caught up
---@field recreated_ms? integer when a recreated source was noticed, until then
---@field clusters? string the source ids of clusters whose records were forwarded (origins.lua)
---@field copied? string where a copy of the source ends in the target; its records have no header
---@field mutual? integer 1 if the target is mirrored back to the source
---@field doubt_ms? integer the source may have been rolled back since then, until it is compared
---@field landmark? string see landmark.lua
---@field rows? integer the target's partitions; this and the rest are for a row mirror (rows/)
---@field lacks? "events"|"snapshot" why the source does not have every row
---@field truncated? string the position of the newest truncation
---@field table? string what is known of the table; see rows/facts.lua
---@field columns? string of the key
---@field shape? string of the keys' bytes
---@field skipped? string digests of the keys whose last event is a dead letter
---@field path? string a digest of the source's directory or address
---@field moves? integer 1 if the events of a row may be in several partitions
---@field places table<integer, sediment.mirror.partition> by partition

local HEAD = "mirror 1"
local UNREADABLE = "the mirror's progress in the target is corrupt, or of a later release"
local FIELDS = {
  "topic", "id", "origin", "target_id", "records", "lost", "rejected", "reconcile", "recreated_ms",
  "clusters", "copied", "mutual", "doubt_ms", "landmark", "rows", "lacks", "truncated", "table",
  "columns", "shape", "moves", "skipped", "path",
}
local PLACE = {
  "position", "checked", "read_ms", "first", "first_digest", "last", "last_digest", "samples",
  "digest", "sent", "sent_digest", "replay_end", "gap", "gap_end", "last_ms",
}
local IS_TEXT = {
  topic = true, id = true, origin = true, target_id = true, reconcile = true, first_digest = true,
  last_digest = true, samples = true, digest = true, sent_digest = true, clusters = true,
  copied = true, landmark = true, lacks = true, truncated = true, table = true, columns = true,
  shape = true, skipped = true, path = true,
}

local function line_of(values, names)
  local words = {}
  for i, name in ipairs(names) do
    local value = values[name]
    words[i] = type(value) == "number" and ("%.0f"):format(value) or value or "/"
  end
  return table.concat(words, " ")
end

local function parse(line, names)
  local values, i = {}, 0
  for word in line:gmatch "[^ ]+" do
    i = i + 1
    local name = names[i]
    if name and word ~= "/" then values[name] = IS_TEXT[name] and word or tonumber(word) end
  end
  return values
end

---@param state sediment.mirror.progress
---@return string
function progress.encode(state)
  local lines, p = { HEAD, line_of(state, FIELDS) }, 0
  while state.partitions[p] do lines[#lines + 1], p = line_of(state.partitions[p], PLACE), p + 1 end
  return table.concat(lines, "\n")
end

--- Raises an error object for a text that this release did not write.
---@param text string
---@return sediment.mirror.progress
function progress.decode(text)
  local head, fields, rest = text:match "^([^\n]*)\n([^\n]*)(.*)$"
  local state, p = parse(head == HEAD and fields or "", FIELDS), 0
  local is_whole = state.topic and state.id and state.records and state.lost and state.rejected
  state.partitions = {}
  for line in (rest or ""):gmatch "[^\n]+" do
    local place = parse(line, PLACE)
    is_whole = is_whole and place.position and place.checked and place.read_ms
    state.partitions[p], p = place, p + 1
  end
  if not is_whole then errors.fail("corrupt", UNREADABLE) end
  return state
end

--- By partition, the offset in the target before which records are this source's without a header.
---@param state sediment.mirror.progress
---@return table<integer, number>
function progress.copied(state)
  local ends, p = {}, 0
  for word in (state.copied or ""):gmatch "%d+" do ends[p], p = tonumber(word), p + 1 end
  return ends
end

--- Asks for a comparison of values, because the source may have other records than were mirrored.
---@param state sediment.mirror.progress
function progress.doubt_source(state)
  local read_ms = 0
  for _, place in pairs(state.partitions) do read_ms = math.max(read_ms, place.read_ms) end
  state.reconcile, state.doubt_ms = "values", state.doubt_ms or read_ms
end

return progress
