-- Recognizes two kinds of record that change nothing:
--
--  * a record whose row the job has already read, at an earlier record of the same key;
--  * a record that writes the value that its row already had.
local errors = require "sediment.base.errors"

local repeats = {}

local RECENT_KEYS_MAX = 100000
local VERSIONS_MAX = 100

-- ---- repeated keys ----

--- The keys whose rows the job has read since it last noted a partition's `log_end`. Each of those
--- reads has seen the effect of all records before that offset.
---@class sediment.view.recent_keys
---@field partition integer
---@field log_end integer
---@field keys table<string, true>
---@field count integer

local function applies_to(recent, record)
  if not recent or recent.count >= RECENT_KEYS_MAX then return false end
  return recent.partition == record.partition and record.offset < recent.log_end
end

--- Whether the job has read the record's row since the record was written.
---@param input sediment.view.input
---@param record table
---@return boolean
function repeats.has_read_row(input, record)
  local recent = input.recent_keys
  return applies_to(recent, record) and assert(recent).keys[record.key] == true
end

--- Call it just before the job reads the record's row.
---@param input sediment.view.input
---@param record table
function repeats.note_read(input, record)
  if not applies_to(input.recent_keys, record) then
    local log_end = errors.must(input.topic:latest(record.partition))
    input.recent_keys = { partition = record.partition, log_end = log_end, keys = {}, count = 0 }
  end
  local recent = assert(input.recent_keys)
  recent.keys[record.key] = true
  recent.count = recent.count + 1
end

-- ---- repeated values ----

---@alias sediment.view.verdict "changed"|"same"|"unknown"

-- Each process writes the members of a JSON object in its own order, so those are sorted first.
local function is_same_value(job, input, text, other)
  if text == other then return true end
  local is_json = input.decode == job.decode
  if not (is_json and other and #text == #other) then return false end
  local ok, is_same = pcall(function()
    return job.encode(job.decode(text)) == job.encode(job.decode(other))
  end)
  return ok and is_same
end

-- The table's file has a key's recent versions. This goes back from the newest one to the one that
-- precedes the record, and compares each with the current text.
local function compare_versions(job, input, record, text, pin)
  for age = 0, VERSIONS_MAX do
    local version, offset, partition, _, _, _, deadline = pin:find(record.key, age)
    local is_unreadable = version == false
    local is_elsewhere = partition and partition ~= record.partition
    if is_unreadable or is_elsewhere then return "unknown" end
    if not is_same_value(job, input, text, version) then return "changed" end
    -- An earlier read may have found this version expired. The job has then seen the row as
    -- missing, although the file has only equal versions.
    if deadline then input.may_differ_from_file = true end
    if offset < record.offset then return input.may_differ_from_file and "unknown" or "same" end
  end
  return "unknown"
end

--- Finds out whether a record, or any later one of its key, has changed the row's value.
---@param job sediment.view.job
---@param input sediment.view.input
---@param record table
---@return sediment.view.verdict
function repeats.compare_value(job, input, record)
  local text = record.value and input:read(record.key)
  if not text then return "changed" end
  local pin = input:uses_file() and input.kv.map:pin()
  if not pin then return "unknown" end
  local verdict = compare_versions(job, input, record, text, pin)
  pin:close()
  return verdict
end

return repeats
