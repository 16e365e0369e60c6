-- Recognizes two kinds of record that change nothing:
--
--  * a record whose row the job has already read, at an earlier record of the same key;
--  * a record that writes the value that its row already had.
local errors = require "sediment.base.errors"

local repeats = {}

local RECENT_KEYS_MAX = 100000
local AGE_MAX = 100 -- how many of a key's earlier values are compared

-- ---- repeated keys ----

--- Keys whose rows the job has read. `log_end` is where the partition ended before the first of
--- those reads, so the records of these keys before that offset need no further read.
---@class sediment.view.recent_keys
---@field partition integer
---@field log_end integer
---@field keys table<string, true>
---@field count integer

-- Whether `recent` exists, has room for a key, and covers the record's partition and offset.
local function is_usable_for(recent, record)
  if not recent or recent.count >= RECENT_KEYS_MAX then return false end
  return recent.partition == record.partition and record.offset < recent.log_end
end

--- Whether the job has read the record's row since the record was written.
---@param input sediment.view.input
---@param record table
---@return boolean
function repeats.has_read_row(input, record)
  local recent = input.recent_keys
  return is_usable_for(recent, record) and assert(recent).keys[record.key] == true
end

--- Call it just before the job reads the record's row.
---@param input sediment.view.input
---@param record table
function repeats.note_read(input, record)
  if not is_usable_for(input.recent_keys, record) then
    local log_end = errors.must(input.topic:latest(record.partition))
    input.recent_keys = { partition = record.partition, log_end = log_end, keys = {}, count = 0 }
  end
  local recent = assert(input.recent_keys)
  recent.keys[record.key] = true
  recent.count = recent.count + 1
end

-- ---- repeated values ----

---@alias sediment.view.verdict "changed"|"same"|"unknown"

-- Each process writes the members of a JSON object in its own order. `job.encode` sorts them, so
-- equal objects have the same text once they are encoded again.
local function is_same_value(job, input, text, other)
  if text == other then return true end
  local is_json = input.decode == job.decode
  if not (is_json and other and #text == #other) then return false end
  local ok, is_same = pcall(function()
    return job.encode(job.decode(text)) == job.encode(job.decode(other))
  end)
  return ok and is_same
end

--- One of the recent values of a key, which a table's file keeps besides the current one.
---@class sediment.view.past_value
---@field text? string nil if the key had no value
---@field offset integer of its record; only valid with a `text`
---@field has_deadline boolean

-- Returns the value that the record's key had `age` writes ago; the age 0 is its newest value.
-- Returns nil if the file no longer has that value, or if the value was in another partition, whose
-- offsets cannot be compared.
---@return sediment.view.past_value?
local function find_past_value(pin, record, age)
  local text, offset, partition, _, _, _, deadline = pin:find(record.key, age)
  local is_unreadable = text == false
  local is_elsewhere = partition and partition ~= record.partition
  if is_unreadable or is_elsewhere then return nil end
  return { text = text, offset = offset, has_deadline = deadline and true or false }
end

-- Goes back from the key's newest value to the one before the record, and compares each with the
-- row's current value. The verdict is "same" only if all of them equal it.
local function compare_past_values(job, input, record, current_text, pin)
  for age = 0, AGE_MAX do
    local past = find_past_value(pin, record, age)
    if not past then return "unknown" end
    if not is_same_value(job, input, current_text, past.text) then return "changed" end

    -- With a deadline, equal values prove nothing. Say that a value expires, the job reads the key
    -- and finds no row, and then the same value is written again. The file shows two equal values,
    -- but for the job the row has come back. The job does not track which keys that affects, so no
    -- record of this input gets the verdict "same" for the rest of the run.
    if past.has_deadline then input.may_differ_from_file = true end

    local precedes_record = past.offset < record.offset
    if precedes_record then return input.may_differ_from_file and "unknown" or "same" end
  end
  return "unknown"
end

--- Finds out whether a record, or any later one of its key, has changed the row's value.
---@param job sediment.view.job
---@param input sediment.view.input
---@param record table
---@return sediment.view.verdict
function repeats.compare_value(job, input, record)
  local current_text = record.value and input:read(record.key)
  if not current_text then return "changed" end -- A deletion always counts.
  local pin = input:uses_file() and input.kv.map:pin()
  if not pin then return "unknown" end
  local verdict = compare_past_values(job, input, record, current_text, pin)
  pin:close()
  return verdict
end

return repeats
