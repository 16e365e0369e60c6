-- The options and hooks of the row loops of CSV and TSV, which are in csrc/lua/rows/csv_rows.c.
local core = require "sediment.core"
local doubts = require "sediment.command.produce.doubts"
local fields = require "sediment.command.produce.fields"
local row_hooks = require "sediment.command.produce.row_hooks"
local text = require "sediment.command.terminal.text"
local types = require "sediment.command.produce.types"

---@class sediment.csv_rows
---@field loop any the subject of core.csv_survey and core.csv_convert
---@field last_row? string the text of the last converted row, unless that is the first
local CsvRows = {}

local WIDTH = "%s has %s, but this row has %d%s"
local TRIMMED = "spaces around fields are removed; to keep them, pass --no-trim"

---@param sink sediment.sink
---@param layout sediment.csv_layout
---@param row string[]
---@param column integer whose field does not fit its type
local function reject_misfit(sink, layout, row, column)
  fields.check_utf8(sink, row[column]) -- The survey has not checked that.
  local advice = doubts.total_label(row) and sink.FOOTER_ADVICE or ""
  sink.reject("%s%s", types.misfit(layout, column, row[column]), advice)
end

---@param sink sediment.sink
---@param layout sediment.csv_layout
---@param count integer of the row's fields
---@param raw string
local function reject_width(sink, layout, count, raw)
  local width, columns_option = #layout.header, sink.given.columns and "--columns"
  local advice = count < width and sink.FOOTER_ADVICE or ""
  if sink.count == 0 then
    advice = ("; see %s and --delimiter"):format(columns_option or "--header-line")
  end
  if layout.delimiter == "\t" and raw:find '"' then
    advice = "; if quotes are ordinary text, pass --quote none"
  end
  local expected = text.count(count > width and width or layout.min_width, "field")
  sink.reject(WIDTH, columns_option or "the header", expected, count, advice)
end

---@param options table
---@param sink sediment.sink
---@param layout sediment.csv_layout
local function add_hooks(options, sink, layout)
  row_hooks.add(options, sink, layout.key_names)
  function options.reject_misfit(row, column) reject_misfit(sink, layout, row, column) end
  function options.reject_width(count, raw) reject_width(sink, layout, count, raw) end
  function options.check_lines(raw) doubts.check_lines(sink, layout, raw) end
  function options.note_header() sink:warn "skipped a repeated header" end
  function options.doubt_shift(line, width, first_line, first_width)
    local first = { line = first_line, width = first_width }
    doubts.shifted(sink, layout, { line = line, width = width }, first)
  end
  -- A space after a comma is usually padding. Next to a tab, it is usually data.
  if layout.delimiter == "\t" then
    function options.note_trimming() sink:advise(TRIMMED) end
  end
end

---@param sink sediment.sink
---@param layout sediment.csv_layout
---@return sediment.csv_rows
function CsvRows.new(sink, layout)
  local header = layout.header
  local self = {
    columns = layout.columns, header = header, header_first = layout.header_first,
    header_text = layout.header_text, first_line = header.line + header.lines,
    min_width = layout.min_width, has_ascii_delimiter = layout.has_ascii_delimiter,
    parts = layout.parts, has_number_key = layout.types[layout.key] == "numbers",
    value = layout.value, timestamp = layout.timestamp,
  }
  add_hooks(self, sink, layout)
  self.loop = core.csv_rows(self)
  return self --[[@as sediment.csv_rows]]
end

return CsvRows
