-- What a mirror does with a record that it cannot deliver.
local Chunk = require "sediment.mirror.target.chunk"
local compose_letter = require("sediment.metadata.dead_letter").compose

local letters = {}

---@param record table
---@return string
function letters.place(record)
  return ("%s-%d@%.0f"):format(record.topic, record.partition, record.offset)
end

--- Adds the record's dead letter to the session's chunk.
---@param session sediment.mirror.session
---@param record table
---@param message string
function letters.add(session, record, message)
  local settings, state = session.settings, session.progress
  local letter = compose_letter(record, message) --[[@as table]]
  for _, header in ipairs(letter.headers) do header[1] = header[1]:gsub("%z", "\\0") end
  if settings.source_id then table.insert(letter.headers, { Chunk.SOURCE_HEADER, settings.source_id }) end
  letter.timestamp = session.target:now()
  session.chunk:add(settings.dead_letter, 0, letter)
  if session.rows then session.rows:note_letter(record) end
  state.records, state.rejected = state.records - 1, state.rejected + 1
  local notice = ("%s went to the dead letters: %s"):format(letters.place(record), message)
  table.insert(session.notices, notice)
end

return letters
