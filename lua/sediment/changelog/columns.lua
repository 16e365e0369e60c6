-- What the columns of a change say about other rows and values: that the table was altered, or
-- that a converter may have replaced a NULL.
local core = require "sediment.core"
local text = require "sediment.changelog.text"

local columns = {}

columns.DEFAULTED = "the nullable column '%s' has its default value, which Kafka Connect also "
  .. "sends for NULL unless the converter has replace.null.with.default=false (JSON) or "
  .. "ignore.default.for.nullables=true (Confluent's Avro). ExtractNewRecordState also needs its "
  .. "own replace.null.with.default=false"

local described = setmetatable({}, { __mode = "k" })
local last_names, last_layout

local function digest(words)
  table.sort(words)
  return core.digest("", { { key = table.concat(words, "\0") } }):sub(1, 8)
end

-- A wider number or a finer time leaves the text of the old values as it is.
local function kind_of(field, is_converted)
  local kind = is_converted and tostring(field.name):match "%w*$" or tostring(field.type)
  local scale = type(field.parameters) == "table" and field.parameters.scale
  return kind:gsub("%d+$", ""):gsub("^double", "float"):gsub("^Micro", ""):gsub("^Nano", "")
    .. tostring(scale or "")
end

local function describe(plan)
  if described[plan] then return described[plan] end
  local words, defaults, fields = {}, {}, plan.schema.fields
  for _, field in ipairs(type(fields) == "table" and fields or {}) do
    local name = type(field) == "table" and field.field
    if type(name) == "string" and name ~= "__deleted" then
      words[#words + 1] = name .. ":" .. kind_of(field, plan.columns[name])
      defaults[#defaults + 1] = field.optional and field.default ~= nil and field or nil
    end
  end
  described[plan] = { layout = words[1] and digest(words), defaults = defaults }
  return described[plan]
end

--- Returns a digest of the names of a row's columns, and of their types if it has a schema.
---@param row string
---@param plan? sediment.changelog.plan
---@return string
function columns.layout(row, plan)
  local layout = plan and describe(plan).layout
  if layout then return layout end
  local names = text.split(row)
  local joined = table.concat(names, "\0")
  if joined ~= last_names then last_names, last_layout = joined, digest(names) end
  return last_layout
end

local function may_be_default(field, raw)
  if type(field.default) == "table" then return true end
  local value, default = raw:byte() == 34 and core.json_unquote(raw) or raw, tostring(field.default)
  return value == default or (tonumber(raw) or false) == tonumber(default)
end

--- Returns the name of a nullable column that has its default. It returns false if such a column
--- is NULL, which proves that the converter does not replace those.
---@param change sediment.changelog.change
---@return string|false|nil
function columns.defaulted(change)
  local fields = change.plan and describe(change.plan).defaults
  if not (fields and fields[1]) then return nil end
  local members, name = core.json_object(change.raw_row), nil
  for _, field in ipairs(fields) do
    local raw = members[field.field]
    if raw == "null" then return false end
    name = name or raw and may_be_default(field, raw) and field.field or nil
  end
  return name
end

return columns
