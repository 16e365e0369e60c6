-- Guesses which record of a chunk the target has rejected, since the target does not say. The guess
-- only decides which record is sent alone, so a wrong one costs time and nothing else.
local record_size = require "sediment.topic.record_size"

local suspect = {}

local TESTS = {}

function TESTS.too_large(record, config)
  return record_size(record.key, record.value, record.headers) > config["max.message.bytes"]
end

function TESTS.invalid_record(record) return not record.key end

function TESTS.invalid_timestamp(record, config, now)
  local ahead_ms = record.timestamp - now
  return ahead_ms > (config["message.timestamp.after.max.ms"] or math.huge)
    or -ahead_ms > (config["message.timestamp.before.max.ms"] or math.huge)
end

--- Returns the index of the first record that could cause the failure `code`.
---@param chunk sediment.mirror.target.chunk
---@param target sediment.mirror.target
---@param code? string
---@return integer?
function suspect.find(chunk, target, code)
  local test, now = TESTS[code], target:now()
  for i = 1, test and chunk.count or 0 do
    if test(chunk.buffer:record(i), target.config, now) then return i end
  end
end

--- Whether the target's configs would reject a record.
---@param record table
---@param target sediment.mirror.target
---@return boolean
function suspect.is_likely(record, target)
  for _, test in pairs(TESTS) do
    if test(record, target.config, target:now()) then return true end
  end
  return false
end

return suspect
