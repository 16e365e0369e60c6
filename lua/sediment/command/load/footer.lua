-- --skip-last. The input ends early for all that follows, so a footer cannot affect any check.
local dialect = require "sediment.command.produce.dialect"
local headers = require "sediment.command.produce.header"

local footer = {}

local TOO_FEW = "--skip-last %.0f leaves nothing of the input, which has only %d rows that are not "
  .. "empty"

--- Hides the last rows that are not empty. A malformed line counts as a row.
---@param source sediment.input at its start, where it is again afterwards
---@param sink sediment.sink
function footer.skip(source, sink)
  local count = sink.given.skip_last
  local reader, ends, rows = dialect.reader(source, sink), {}, 0
  for row in headers.read_fields, reader do
    if not row[1] and not reader:skip_line() then
      sink.line = reader.line
      sink.reject("%s", reader.problem)
    end
    rows = rows + 1
    ends[rows], ends[rows - count - 1] = source.delivered - reader:unread_bytes(), nil
  end
  source.limit = ends[rows - count] or sink.reject(TOO_FEW, count, rows)
  source:rewind()
end

return footer
