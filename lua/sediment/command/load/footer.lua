-- --skip-last. The input ends early for all that follows, so a footer cannot affect any check.
local core = require "sediment.core"
local dialect = require "sediment.command.produce.dialect"

local footer = {}

local TOO_FEW = "--skip-last %.0f leaves nothing of the input, which has only %d rows that are not "
  .. "empty"

--- Reads from the start, up to the end of the input or of the last row that is wanted.
---@param source sediment.input
---@param sink sediment.sink
---@param last? number
---@return integer rows
---@return integer bytes of the text that those take
local function count_rows(source, sink, last)
  local reader, tally = dialect.reader(source, sink), { count = 0, last = last }
  while tally.count ~= last do
    reader:scan(core.csv_count, tally)
    if not reader.problem then break end
    if not reader:skip_line() then
      sink.line = reader.line
      sink.reject("%s", reader.problem)
    end
    tally.count = tally.count + 1
  end
  local bytes = source.delivered - reader:unread_bytes()
  source:rewind()
  return tally.count, bytes
end

--- Hides the last rows that are not empty. A malformed line counts as a row.
---@param source sediment.input at its start, where it is again afterwards
---@param sink sediment.sink
function footer.skip(source, sink)
  local skipped, rows = sink.given.skip_last, count_rows(source, sink)
  if rows <= skipped then sink.reject(TOO_FEW, skipped, rows) end
  source.limit = select(2, count_rows(source, sink, rows - skipped))
end

return footer
