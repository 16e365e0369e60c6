-- Sends a record that a mirror cannot deliver to its dead-letter topic.
local dead_letter = require "sediment.metadata.dead_letter"
local source_header = require "sediment.metadata.source_header"

local dead_letters = {}

--- Returns TOPIC-PARTITION@OFFSET.
---@param record table
---@return string
function dead_letters.origin(record)
  return ("%s-%d@%.0f"):format(record.topic, record.partition, record.offset)
end

--- Adds the record's dead letter to the session's chunk.
---@param session sediment.mirror.session
---@param record table
---@param message string
function dead_letters.add(session, record, message)
  local target, progress = session.target, session.progress
  local letter = dead_letter.compose(record, message) --[[@as table]]
  for _, header in ipairs(letter.headers) do header[1] = header[1]:gsub("%z", "\\0") end
  if target.source_id then
    table.insert(letter.headers, { source_header.NAME, target.source_id })
  end
  letter.timestamp = target:now()
  session.chunk:add(session.settings.dead_letter, 0, letter)
  if session.rows then session.rows:note_dead_letter(record) end
  progress.records = progress.records - 1
  progress.rejected = progress.rejected + 1
  local notice = ("%s went to the dead letters: %s"):format(dead_letters.origin(record), message)
  table.insert(session.notices, notice)
end

return dead_letters
