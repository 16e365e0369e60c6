-- A saved position in a partition, and the check whether the log is still the one that was read.
-- Tables, jobs, queues, mirrors and copies differ only in how they react to the result.
-- topic/FORMAT.md specifies the text encoding.
local compiled = require "sediment.topic.compiled"
local core = require "sediment.core"

local position = {}

local MOST_FINGERPRINTS = 5 -- The first record, the last one, and three between them.

--- Identifies a record that was read. A topic id alone is not enough: a restored log keeps its id,
--- and librdkafka before 2.3 reports none.
---@class sediment.fingerprint
---@field offset integer
---@field digest string in hexadecimal; a prefix of the record's digest is enough

---@class sediment.position
---@field offset integer the next one to read
---@field topic_id? string in hexadecimal
---@field floor? integer the purge floor that the reader has accounted for
---@field late_purges? integer the count that goes with `floor` (late_purges.lua); 0 by default
---@field fingerprints? sediment.fingerprint[] in the order of their offsets

--- A partition as it is now. Its functions raise their failures.
---@class sediment.position.log
---@field topic_id? string in hexadecimal
---@field start integer
---@field log_end integer
---@field may_have_gaps? boolean an offset may have lost its record, as by compaction
---@field digest_at fun(offset: integer): string? nil if there is no record
---@field purge_floor? integer a cluster has none
---@field may_have_purged? fun(position: sediment.position): boolean? what no purge floor shows

---@alias sediment.position.verdict
---| "same" # the topic id or the last record shows that it is the same log
---| "unknown" # nothing shows that it is, and nothing that it is not
---| "rewound" # it has lost records that were read, but may still have the earlier ones
---| "replaced" # it is another log
---| "missed" # a tombstone after the position may have been removed

local NONE = {}
local format = compiled.format

local function digest_of(record)
  if record.headers then return core.digest("", { record }, true) end
  return core.record_digest(record.key, record.value, record.timestamp)
end

-- A queue takes a digest with each task, and an ordinary call would end LuaJIT's trace.
local function compiled_digest()
  local digest = compiled.bind("digest", "void",
    "char *, const char *, int, const char *, int, int64_t")
  local text, string_at = compiled.ffi.new "char[16]", compiled.ffi.string
  return function(record)
    if record.headers then return digest_of(record) end
    local key, value = record.key or nil, record.value or nil
    digest(text, key, key and #key or -1, value, value and #value or -1, record.timestamp)
    return (string_at(text, 16))
  end
end

--- The digest of a record's key, value, timestamp and headers.
---@type fun(record: table): string
position.digest = compiled.ffi and compiled_digest() or digest_of

---@param record table with its `offset`
---@return sediment.fingerprint
function position.fingerprint(record)
  return { offset = record.offset, digest = position.digest(record) }
end

-- Returns the index of the inner fingerprint that says least: one whose record was deleted, or else
-- the one whose neighbors are closest.
local function least_useful(list, log_start)
  local index, least = 2, math.huge
  for i = 2, #list - 1 do
    if list[i].offset < log_start then return i end
    local span = list[i + 1].offset - math.max(list[i - 1].offset, log_start)
    if span < least then index, least = i, span end
  end
  return index
end

--- Adds fingerprints of later records. It keeps the first, the last, and a few that are spread
--- between them. The old list is not changed, so a copy of the position keeps it.
---@param at sediment.position
---@param later sediment.fingerprint[]
---@param log_start integer
function position.remember(at, later, log_start)
  local list = {}
  for _, fingerprint in ipairs(at.fingerprints or NONE) do list[#list + 1] = fingerprint end
  for _, fingerprint in ipairs(later) do list[#list + 1] = fingerprint end
  while #list > MOST_FINGERPRINTS do table.remove(list, least_useful(list, log_start)) end
  at.fingerprints = list
end

-- ---- the encoding ----

--- Returns a word without spaces: OFFSET/TOPIC_ID/FLOOR/OFFSET:DIGEST,...
---@param at sediment.position
---@param suffix? string follows the word, which saves the caller a string
---@return string
function position.encode(at, suffix)
  local id, floor = at.topic_id or "", at.floor and format("%d", at.floor) or ""
  if at.late_purges then floor = format("%s+%d", floor, at.late_purges) end
  local list = at.fingerprints or NONE
  local first, rest = list[1], suffix or ""
  if not first then return (format("%d/%s/%s/%s", at.offset, id, floor, rest)) end
  if list[2] then -- A queue saves one with each task, and a loop would split LuaJIT's trace.
    for i = #list, 2, -1 do rest = format(",%d:%s%s", list[i].offset, list[i].digest, rest) end
  end
  return (format("%d/%s/%s/%d:%s%s", at.offset, id, floor, first.offset, first.digest, rest))
end

--- Parses OFFSET:DIGEST,..., which earlier releases also saved on its own.
---@param text string
---@return sediment.fingerprint[]
function position.decode_fingerprints(text)
  local list = {}
  for offset, digest in text:gmatch "(%d+):(%x+)" do
    list[#list + 1] = { offset = tonumber(offset), digest = digest }
  end
  return list
end

--- Captures the arguments of `from_captures`, for a text that has more than a position.
position.PATTERN = "^(%d+)/(%x*)/(%-?[%d+]*)/(%d*):?(%x*)([%x:,]*)"

--- The first fingerprint is captured apart: most positions have one, and the workers of a queue
--- decode each other's with each task.
---@return sediment.position
function position.from_captures(offset, topic_id, floor, first, digest, others)
  local at = { offset = tonumber(offset), topic_id = topic_id, fingerprints = {} }
  if topic_id == "" then at.topic_id = nil end
  if floor ~= "" then
    local number, count = floor:match "^([^+]*)%+?(.*)$"
    at.floor, at.late_purges = tonumber(number), tonumber(count)
  end
  if others ~= "" then
    at.fingerprints = position.decode_fingerprints(first .. ":" .. digest .. others)
  elseif first ~= "" and digest ~= "" then
    at.fingerprints[1] = { offset = tonumber(first) --[[@as integer]], digest = digest }
  end
  return at
end

---@param text string
---@return sediment.position? at nil if the text is no position
function position.decode(text)
  local offset, topic_id, floor, first, digest, others = text:match(position.PATTERN .. "$")
  return offset and position.from_captures(offset, topic_id, floor, first, digest, others)
end

-- ---- the check ----

--- Whether two topic ids are both known, and differ.
---@param saved? string
---@param current? string
---@return boolean
function position.is_other_topic(saved, current)
  return saved ~= nil and current ~= nil and saved ~= current
end

--- The first offset whose tombstone the reader has neither read nor accounted for.
---@param at sediment.position
---@return integer
function position.first_unchecked(at) return math.max(at.offset, (at.floor or -1) + 1) end

--- Whether a tombstone from an offset on may have been removed, by the rule of csrc/table/sync.h.
---@param offset integer
---@param start integer
---@param log_end integer
---@param purge_floor integer
---@return boolean
function position.is_purged(offset, start, log_end, purge_floor)
  return core.sync_next(start, log_end, purge_floor, false, 0, offset, -1, false, 0) == "missed"
end

---@param log sediment.position.log
---@param fingerprint sediment.fingerprint
---@return "same"|"other"|"deleted"|"gap"
local function compare(log, fingerprint)
  if fingerprint.offset < log.start then return "deleted" end
  if fingerprint.offset >= log.log_end then return "other" end
  local digest = log.digest_at(fingerprint.offset)
  -- The lookup updates `start` if the record was deleted meanwhile.
  if not digest then return fingerprint.offset < log.start and "deleted" or "gap" end
  return digest:sub(1, #fingerprint.digest) == fingerprint.digest and "same" or "other"
end

-- Returns whether the log contradicts the position, and whether it has the last record.
local function has_diverged(at, log, most)
  if at.offset > log.log_end then return true, false end
  local list = at.fingerprints or NONE
  if not list[1] then return false, false end

  local last = compare(log, list[#list])
  if last == "other" then return true, false end
  if last == "gap" and not log.may_have_gaps then return true, false end
  -- A topic that was loaded again from a corrected file often ends with the same records.
  for i = #list - 1, math.max(1, #list - most + 1), -1 do
    if compare(log, list[i]) == "other" then return true, false end
  end
  return false, last == "same"
end

local function may_share_prefix(at, log)
  local first = (at.fingerprints or NONE)[1]
  if not first then return at.topic_id ~= nil and at.topic_id == log.topic_id end
  local result = compare(log, first)
  return result == "same" or result == "deleted"
end

local function may_have_missed(at, log)
  -- The reader keeps what it has read below the log start, so the tombstones there count too.
  local floor = log.purge_floor or -1
  if position.is_purged(position.first_unchecked(at), 0, log.log_end, floor) then return true end
  return log.may_have_purged ~= nil and log.may_have_purged(at)
end

--- Compares a position with a partition. It reads at most `most` fingerprints, the latest first,
--- and the first one after a mismatch. Each can cost the download of a batch.
---@param at sediment.position
---@param log sediment.position.log
---@param most? integer all by default
---@return sediment.position.verdict
function position.check(at, log, most)
  if position.is_other_topic(at.topic_id, log.topic_id) then return "replaced" end
  local has_ids = at.topic_id ~= nil and log.topic_id ~= nil

  local is_different, has_last = has_diverged(at, log, most or math.huge)
  if is_different then return may_share_prefix(at, log) and "rewound" or "replaced" end
  if may_have_missed(at, log) then return "missed" end
  if has_ids or has_last then return "same" end
  return "unknown"
end

return position
