-- Opens the reader of CSV or TSV, by the options and the start of the input.
local csv = require "sediment.csv"
local fields = require "sediment.command.produce.fields"

local dialect = {}

local SAMPLE_BYTES = 4096

--- CSV that was saved as .tsv has no tab. Unlike a single column, its header has commas without a
--- space after them, or is not the field that an option names.
---@param source sediment.input
---@param sink sediment.sink
---@return boolean
local function is_tsv(source, sink)
  local given = sink.given
  if given.format ~= "tsv" then return false end
  if given.named_format or given.delimiter then return true end
  local head = source:peek(SAMPLE_BYTES)
  if head:find "^sep=[^\t]" then return false end
  local line, name = head:match "[^\r\n]+" or "", given.key or given.value or given.timestamp
  if head:find "\t" or name and fields.find({ line }, name) then return true end
  if not line:find(name and "[,;]" or "[,;]%S") then return true end
  sink:advise "the file has no tabs, so it is read as CSV; for a single column, pass --format tsv"
  return false
end

---@param source sediment.input
---@param sink sediment.sink
---@return sediment.csv_reader
function dialect.reader(source, sink)
  local given, tsv = sink.given, is_tsv(source, sink)
  local reader = assert(csv.reader(source --[[@as file*]], {
    delimiter = given.delimiter or tsv and "\t" or nil,
    quote = given.quote ~= "none" and given.quote,
    stray_quotes = tsv and not given.quote,
    trim = not given.no_trim,
    max_row_bytes = sink.row_limit,
    skip_empty = true,
  }))
  reader.read_size = 1 -- Only the detection of the delimiter is worth waiting for more input.
  return reader
end

return dialect
