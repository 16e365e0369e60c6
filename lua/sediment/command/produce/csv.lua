-- --format csv: a header, then a record for each row.
local csv = require "sediment.csv"
local fields = require "sediment.command.produce.fields"
local json = require "sediment.command.json"
local text = require "sediment.command.text"

local LOOKAHEAD = 12

--- Skips empty rows. An error becomes a row, so that the rows before it are appended first.
---@param reader sediment.csv_reader
---@return table?
local function read_row(reader)
  while true do
    local row, problem = reader:read()
    if problem then return { line = reader.line, filled = 0, problem = problem:match ": (.*)" } end
    if not row then return nil end
    local filled = 0
    for _, field in ipairs(row) do
      filled = filled + (field ~= "" and 1 or 0)
    end
    rawset(row, "line", reader.line)
    rawset(row, "filled", filled)
    if filled > 0 then return row end
  end
end

---@param row table
---@param given table
---@return boolean
local function names_all_fields(row, given)
  local any = false
  for _, role in ipairs(fields.ROLES) do
    if given[role] and not fields.find(row, given[role]) then return false end
    any = any or given[role] ~= nil
  end
  return any
end

--- Without field names, a title is a row with one field, or a short row above a blank line.
---@param rows table[]
---@return integer
local function guess_header(rows)
  local width, wide = 0, 0
  for _, row in ipairs(rows) do
    width, wide = math.max(width, row.filled), wide + (row.filled > 1 and 1 or 0)
  end
  for i, row in ipairs(wide > 1 and rows or {}) do
    local apart = rows[i + 1] and rows[i + 1].line > row.line + 1 and row.filled < width - 1
    if row.filled > 1 and not apart then return i end
  end
  return 1
end

---@param field? string
---@return boolean
local function is_numeric(field) return (field or ""):find "^[-+]?%.?%d" ~= nil end

--- Whether a row has no numbers or dates, but has words in a column that has only those below.
---@param rows table[]
---@param index integer
---@return boolean
local function looks_like_header(rows, index)
  local found = false
  for column, name in ipairs(rows[index + 2] and rows[index] or {}) do
    if is_numeric(name) then return false end
    local numeric = name ~= ""
    for i = index + 1, #rows do
      numeric = numeric and is_numeric(rows[i][column])
    end
    found = found or numeric
  end
  return found
end

---@param reader sediment.csv_reader
---@param given table
---@return table[] rows those that were read
---@return integer header its index
local function find_header(reader, given)
  local rows = {}
  while #rows < LOOKAHEAD do
    local row = read_row(reader)
    if not row then break end
    if row.problem or row.line >= (given.header_line or 0) then
      rows[#rows + 1] = row
      if given.header_line or names_all_fields(row, given) then return rows, #rows end
      if row.problem then break end
    end
  end
  return rows, guess_header(rows)
end

---@param sink sediment.sink
---@param row table
local function enter(sink, row)
  sink.line = row.line
  if row.problem then sink.reject("%s", row.problem) end
  row.text = table.concat(row, "\n")
  fields.check_utf8(sink, row.text)
end

---@param sink sediment.sink
---@param header table
---@return table layout the column of each role, and the member names of the JSON object
local function layout_of(sink, header)
  local given, seen = sink.given, {}
  local layout = { members = {}, header = header } ---@type table<string, any>
  while header[#header] == "" do
    header[#header] = nil
  end
  local piped = #header == 1 and not given.delimiter and header[1]:find "|"
  local advice = piped and "; pass --delimiter '|'" or ""
  for _, role in ipairs(fields.ROLES) do
    if given[role] then
      local column, problem = fields.find(header, given[role])
      layout[role] = column or sink.reject("%s%s", problem, advice)
      if header[column] ~= given[role] and not given.value then
        sink:warn(
          "the header spells '%s' as '%s'; the JSON objects use its spelling",
          given[role],
          header[column]
        )
      end
    end
  end
  if piped then sink:warn("the header is read as one field%s", advice) end
  for i, name in ipairs(given.value and {} or header) do
    if seen[name] and name ~= "" then sink.reject("several fields are named '%s'", name) end
    if tonumber(name) then
      sink:warn("this row is used as the header, but '%s' looks like data", name)
    end
    seen[name], layout.members[i] = true, json.quote(name == "" and "column" .. i or name) .. ":"
  end
  return layout
end

---@param layout table
---@param row table
---@return string
local function to_object(layout, row)
  local members = {}
  for i, name in ipairs(layout.members) do
    if row[i] ~= "" or layout.header[i] ~= "" then
      members[#members + 1] = name .. json.quote(row[i])
    end
  end
  return "{" .. table.concat(members, ",") .. "}"
end

---@param sink sediment.sink
---@param layout table
---@param row table
local function append_row(sink, layout, row)
  local width = #layout.header
  enter(sink, row)
  if row.text == layout.header.text and width > 1 then
    return sink:warn "skipped a repeated header"
  end
  while #row > width and row[#row] == "" do
    row[#row] = nil
  end
  if #row ~= width then
    local advice = sink.count == 0 and "; see --header-line and --delimiter" or ""
    local expected = text.count(width, "field")
    sink.reject("the header has %s, but this row has %d%s", expected, #row, advice)
  end
  if row[1]:find "^[Tt][Oo][Tt][Aa][Ll]:?$" then
    sink:warn "this row looks like a total, but is read as data"
  end
  local key, value = row[layout.key], row[layout.value] or to_object(layout, row)
  if layout.semicolons and ("\n" .. row.text .. "\n"):find "\n%-?[%d.]+,%d+\n" then
    sink:warn "numbers with a decimal comma are stored as they are written"
  end
  sink:append(
    key ~= "" and key or nil,
    value,
    layout.timestamp and fields.timestamp(sink, row[layout.timestamp])
  )
end

---@param source sediment.input
---@param sink sediment.sink
return function(source, sink)
  local options = { delimiter = sink.given.delimiter, trim = true, max_row_bytes = sink.row_limit }
  local reader = assert(csv.reader(source --[[@as file*]], options))
  local rows, header = find_header(reader, sink.given)
  if not rows[1] and sink.given.header_line and source.bytes > 0 then
    sink.reject("there is no header at or after line %.0f", sink.given.header_line)
  end
  if not rows[1] then return end
  enter(sink, rows[header])
  local layout = layout_of(sink, rows[header])
  layout.semicolons = reader.delimiter == ";"
  if header > 1 then
    sink:warn "using this line as the header and skipping the title; see --header-line"
  end
  if looks_like_header(rows, header + 1) then
    sink.line = rows[header + 1].line
    local warning = "this row is read as data; if it is the header, pass --header-line %d"
    sink:warn(warning, sink.line)
  end
  for i = header + 1, #rows do
    append_row(sink, layout, rows[i])
  end
  for row in read_row, reader do
    append_row(sink, layout, row)
  end
end
