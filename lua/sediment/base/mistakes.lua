-- Usage errors that are mistakes of the program, whichever record it was handling: a missing unit,
-- a missing partition, a write that bypasses a transaction or an exactly-once commit, or one to a
-- job's own input. They would fail every record, so they never make a dead letter.
--
-- Only the message survives a script's `assert` or `error`, so each mistake is recorded where it is
-- found. The text of a record can therefore not pass for one.
local errors = require "sediment.base.errors"

local mistakes = {}

local GENERATION_SIZE = 256

-- The recorded problems, as keys. Two generations bound the memory.
local recent, older, size = {}, {}, 0

--- Records a mistake that the caller is about to raise, alone or as part of a message.
---@param problem string
---@return string problem
function mistakes.note(problem)
  if recent[problem] then return problem end
  if size == GENERATION_SIZE then recent, older, size = {}, recent, 0 end
  recent[problem], size = true, size + 1
  return problem
end

local function find_in(text, problems)
  for problem in pairs(problems) do
    if text:find(problem, 1, true) then return problem end
  end
end

--- Returns the recorded problem that a message or a raised value reports.
---@param failure any
---@return string?
function mistakes.find(failure)
  local text = type(failure) == "table" and rawget(failure, "message") or failure
  if type(text) ~= "string" then return nil end
  return find_in(text, recent) or find_in(text, older)
end

-- A time in seconds that a record has brought fails only that record.
local function is_time_of_record(problem, record)
  local digits = problem:match "^(%d+) is in seconds"
  if not digits then return false end
  local value = record.raw_value or record.value
  local is_in_value = type(value) == "string" and value:find(digits, 1, true) ~= nil
  return is_in_value or record.timestamp == tonumber(digits)
end

--- Whether a message or a raised value reports a mistake.
---@param failure any
---@param record? table the record or the task that has failed
---@return boolean
function mistakes.is(failure, record)
  local problem = mistakes.find(failure)
  if not problem then return false end
  for _, its_record in ipairs(record and (record.records or { record }) or {}) do
    if is_time_of_record(problem, its_record) then return false end
  end
  return true
end

getmetatable(errors.new("", "")).on_mistake = mistakes.note -- for sdml_note_mistake

return mistakes
