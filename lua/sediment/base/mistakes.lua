-- Usage errors that are mistakes of the program, whichever record it was handling: a missing unit,
-- a missing partition, or a write that bypasses a transaction. They would fail every record, so
-- they never make a dead letter.
--
-- Only the message survives a script's `assert` or `error`, so each mistake is recorded where it is
-- found. The text of a record can therefore not pass for one.
local errors = require "sediment.base.errors"

local mistakes = {}

-- The C modules record their mistakes in the same field (sdml_note_mistake).
local shared = getmetatable(errors.new("", ""))

--- Records a mistake that the caller is about to raise, alone or as part of a message.
---@param problem string
---@return string problem
function mistakes.note(problem)
  shared.last_mistake = problem
  return problem
end

-- A time in seconds that a record has brought fails only that record.
local function is_time_of_record(record)
  local digits = shared.last_mistake:match "^(%d+) is in seconds"
  if not digits then return false end
  local value = record.raw_value or record.value
  local is_in_value = type(value) == "string" and value:find(digits, 1, true) ~= nil
  return is_in_value or record.timestamp == tonumber(digits)
end

--- Whether a message or a raised value reports the mistake that was recorded last.
---@param failure any
---@param record? table the record or the task that has failed
---@return boolean
function mistakes.is(failure, record)
  local text = type(failure) == "table" and rawget(failure, "message") or failure
  if type(text) ~= "string" or not shared.last_mistake then return false end
  if not text:find(shared.last_mistake, 1, true) then return false end
  return not (record and is_time_of_record(record))
end

--- The problem that was recorded last, for a worker thread to pass to its caller's Lua state.
---@return string?
function mistakes.last() return shared.last_mistake end

return mistakes
