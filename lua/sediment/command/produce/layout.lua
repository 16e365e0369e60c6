-- What the header and the options say about the columns of CSV or TSV.
local core = require "sediment.core"
local fields = require "sediment.command.produce.fields"
local headers = require "sediment.command.produce.header"
local json = require "sediment.command.terminal.json"
local nulls = require "sediment.command.produce.nulls"

---@class sediment.csv_layout
---@field header table the row, with its origin
---@field names string[] distinct, and none is empty
---@field delimiter string
---@field has_ascii_delimiter boolean
---@field is_short? boolean the header omits the first column
---@field min_width integer of a row
---@field key_names string[]
---@field parts integer[] the columns of the key
---@field key? integer the column of a key that is no tuple
---@field value? integer
---@field timestamp? integer
---@field types table<integer, sediment.column_type> by column; one without a type is stored as text
---@field undecided table<integer, sediment.column_type> what to save for such a column
---@field is_inherited table<integer, true> the column has its type from earlier input
---@field columns any see csrc/lua/rows/columns.c
---@field header_first string the first field as it was written
---@field header_text string all of them
local Layout = {}

local ONE_FIELD = "the header is read as one field%s, or --delimiter %s if it is one"

---@param header string[]
---@return string[] required without the unnamed columns at the end, which may be mere padding
local function required_names(header)
  local required = {}
  for i, name in ipairs(header) do required[i] = name end
  while required[#required] == "" do
    required[#required] = nil
  end
  return required
end

--- Returns advice if the header is a single field that has another delimiter in it.
---@param given table
---@param required string[]
---@return string?
local function advise_delimiter(given, required)
  if #required ~= 1 or given.delimiter then return nil end
  local by_extension = given.format == "tsv" and not given.named_format
  local other = required[1]:match "|" or by_extension and required[1]:match "[,;]"
  return other and ("; pass --delimiter '%s'"):format(other) or nil
end

--- Finds the columns that the options name.
---@param self sediment.csv_layout
---@param sink sediment.sink
---@param required string[]
local function find_columns(self, sink, required)
  local given, names = sink.given, self.names
  local advice = advise_delimiter(given, required)
  local function find(name)
    local i, problem = headers.column(self.header, name)
    i = headers.column(required, name) or i or sink.reject("%s%s", problem, advice or "")
    if names[i] ~= name and name ~= "" and not given.value then
      sink:warn("the header spells '%s' as '%s'; the JSON objects use its spelling", name, names[i])
    end
    return i
  end
  self.key_names = fields.split(names, given.key)
  for n, name in ipairs(self.key_names) do self.parts[n] = find(name) end
  self.key = not self.parts[2] and self.parts[1] or nil
  self.value = given.value and find(given.value)
  self.timestamp = given.timestamp and find(given.timestamp)
  for _, kind in ipairs(fields.TYPES) do
    for _, name in ipairs(fields.split(names, given[kind])) do
      local i = find(name) --[[@as integer]]
      if (self.types[i] or kind) ~= kind then sink.reject("column '%s' has two types", name) end
      self.types[i] = kind
    end
  end
  if advice then sink:doubt(nil, ONE_FIELD, advice, self.delimiter == "\t" and "tab" or "','") end
end

---@param self sediment.csv_layout
---@param given table
---@return any
local function new_columns(self, given)
  local members, optional = {}, {}
  for i, name in ipairs(self.names) do
    members[i], optional[i] = json.quote(name) .. ":", self.header[i] == ""
  end
  return core.csv_columns {
    members = members, optional = optional, markers = nulls.markers(given.null or {}),
    decimal_mark = given.decimal_mark, has_semicolons = self.delimiter == ";",
  }
end

---@param sink sediment.sink
---@param header table the row, with its origin
---@param delimiter string
---@param is_short? boolean
---@return sediment.csv_layout
function Layout.new(sink, header, delimiter, is_short)
  local self = {
    header = header, header_first = header[1], header_text = table.concat(header, "\n"),
    delimiter = delimiter, has_ascii_delimiter = delimiter:byte() < 128, is_short = is_short,
    parts = {}, types = {}, undecided = {}, is_inherited = {},
  }
  if is_short then table.insert(header, 1, "") end
  local required = required_names(header)
  self.names, self.min_width = headers.names(header), #required
  find_columns(self, sink, required)
  self.columns = new_columns(self, sink.given)
  return self
end

return Layout
