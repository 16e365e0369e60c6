-- Signs that CSV or TSV is not what it seems. `load` refuses such a file, and `produce` warns.
local headers = require "sediment.command.produce.header"

local doubts = {}

local DATA_AS_HEADER = "this row is read as the header, but '%s' looks like data; name the fields "
  .. "with --columns, or confirm it with --header-line %d"
local TITLE = "this line is read as the header, and line %d as a title; confirm that with "
  .. "--header-line %d, or name the line that has the header"
local SHORT_HEADER = "the header is one name short, so the first column is read as column1"
local HEADER_AS_DATA = "this row is read as data; if it is the header, pass --header-line %d, or "
  .. "else --header-line %d"
local JOINED = "a quoted field spans %d lines that look like rows; if they are, pass --quote none"
local SHIFTED = "this row has %d fields, but the header has %d and line %d has %d, so its values "
  .. "may be in the wrong columns; if a value contains the delimiter, quote it"
local TOTAL = "the last row begins with '%s', so a sum would count it too; %s"
local TOTALS = { total = true, totals = true, ["grand total"] = true, sum = true }
local CURRENCIES = { "%$", "\194\163", "\194\165", "\226\130\172" } -- dollar, pound, yen, euro

--- Whether a field is a number, an amount, a date or a time.
---@param field string
---@return boolean
local function is_datum(field)
  for _, sign in ipairs(CURRENCIES) do field = field:gsub(sign, "") end
  local has_exponent = field:find "^[-+]?[%d.]+[eE][-+]?%d+$" ~= nil
  return has_exponent or field:find "^[-+( ]*%.?%d[-+%d.,/: TZ]*[%%)]?$" ~= nil
end

-- ---- the header ----

---@param field string
---@return "number"|"datum"|"text"
local function shape_of(field)
  if not is_datum(field) then return "text" end
  return tonumber(field) and "number" or "datum"
end

--- Whether a row above the header could be one of the file's rows.
---@param row table
---@param header table
---@param below? table the first row of data
---@return boolean
local function may_be_data(row, header, below)
  local is_filled = row.filled > 1 and row.filled > header.filled / 2
  if not (below and is_filled) or #row ~= #header then return false end
  local is_prose = row.trimmed and not below.trimmed -- It has a space after a comma.
  if is_prose then return false end
  for i, field in ipairs(row) do
    local other = below[i] or ""
    if field ~= "" and other ~= "" and shape_of(field) ~= shape_of(other) then return false end
  end
  return true
end

--- An option that names a column shows which row is the header.
---@param sink sediment.sink
---@param rows table[]
---@param index integer of the header
local function check_titles(sink, rows, index)
  local header = rows[index]
  local is_named = headers.has_named_fields(header, sink.given)
  for i = index - 1, 1, -1 do
    local is_adjacent = rows[i].line + rows[i].lines == rows[i + 1].line
    if not is_named or is_adjacent and may_be_data(rows[i], header, rows[index + 1]) then
      return sink:doubt(nil, TITLE, rows[i].line, header.line)
    end
    if not is_adjacent then return end
  end
end

--- Years can be names, so a header is trusted if an option names one of its other columns.
---@param sink sediment.sink
---@param layout sediment.csv_layout
local function check_names(sink, layout)
  local header, datum = layout.header, nil
  local is_named = { [layout.value or 0] = true, [layout.timestamp or 0] = true }
  for _, i in ipairs(layout.parts) do is_named[i] = true end
  for i, name in ipairs(header) do
    if is_datum(name) then
      datum = datum or name
    elseif name ~= "" and (is_named[i] or layout.types[i]) then
      return
    end
  end
  if datum then sink:doubt(nil, DATA_AS_HEADER, datum, header.line) end
end

--- Call it while the columns have only the types of the options.
---@param sink sediment.sink
---@param layout sediment.csv_layout
---@param rows table[] the first ones
---@param index integer of the header
function doubts.check_header(sink, layout, rows, index)
  local given, header = sink.given, layout.header
  if given.columns then return end
  if header.lines > 1 then doubts.check_lines(sink, layout, header.raw) end
  if not given.header_line then
    check_titles(sink, rows, index)
    check_names(sink, layout)
  end
end

--- R writes a header that is one name short, and quotes it. But then the earlier input would have
--- had that first column too. Call it once the columns have their earlier types.
---@param sink sediment.sink
---@param layout sediment.csv_layout
function doubts.check_short_header(sink, layout)
  if not layout.is_short then return end
  local has_new_column = next(layout.is_inherited) and not (layout.types[1] or layout.undecided[1])
  if layout.header.raw:find '^"' and not has_new_column then return end
  sink.line = layout.header.line
  sink:doubt("shifted", SHORT_HEADER)
end

--- The first row of data could be the header, if it has a word above a column's numbers.
---@param sink sediment.sink
---@param rows table[] the first ones
---@param index integer of the header
function doubts.check_first_row(sink, rows, index)
  if not headers.is_likely(rows, index + 1) then return end
  sink.line = rows[index + 1].line
  sink:doubt(nil, HEADER_AS_DATA, sink.line, rows[index].line)
end

-- ---- rows ----

--- A stray quote can pair up with another one many rows later.
---@param sink sediment.sink
---@param layout sediment.csv_layout
---@param raw string a row with several lines
function doubts.check_lines(sink, layout, raw)
  local pattern = layout.delimiter:gsub("%p", "%%%0")
  -- A column that was inferred from this very row may come from the stray quotes.
  local least = layout.min_width - (layout.is_short and 2 or 1)
  local lines, wide_lines, exact_lines = 0, 0, 0
  for line in raw:gmatch "[^\r\n]+" do
    local delimiters = select(2, line:gsub(pattern, ""))
    lines = lines + 1
    if delimiters >= least then wide_lines = wide_lines + 1 end
    if delimiters >= least and delimiters < #layout.header then exact_lines = exact_lines + 1 end
  end
  -- Prose has commas, but rarely tabs.
  local is_regular = layout.min_width > 1 and exact_lines == lines and lines > 2
  if is_regular or wide_lines > 1 and layout.delimiter == "\t" then
    sink:doubt("multiline", JOINED, lines)
  end
end

--- For two rows of different widths, of which one is wider than the header.
---@param sink sediment.sink
---@param layout sediment.csv_layout
---@param one { line: integer, width: integer } a row
---@param other { line: integer, width: integer } a row of another width
function doubts.shifted(sink, layout, one, other)
  if one.width < other.width then one, other = other, one end
  local line = sink.line
  sink.line = one.line
  sink:doubt("shifted", SHIFTED, one.width, #layout.header, other.line, other.width)
  sink.line = line
end

--- Returns the row's first field that is not empty, if that calls it a total.
---@param row string[]
---@return string?
function doubts.total_label(row)
  for _, field in ipairs(row) do
    if field ~= "" then return TOTALS[field:lower():gsub(":$", "")] and field end
  end
end

--- A table that stores all its columns as text has no sums.
---@param sink sediment.sink
---@param layout sediment.csv_layout
---@param row string[] the last of several
function doubts.check_last_row(sink, layout, row)
  local label = doubts.total_label(row)
  if not label or sink.given.value then return end
  for i, field in ipairs(row) do
    local stays_text = layout.is_inherited[i] and layout.types[i] == "text"
    if is_datum(field) and not stays_text then
      return sink:doubt("total", TOTAL, label, sink.TOTAL_REMEDY)
    end
  end
end

return doubts
