-- Converts the logical types of Kafka Connect and Debezium within JSON text, as
-- docs/api/row-mirror.md lists them.
local core = require "sediment.core"
local text = require "sediment.changelog.text"

local types = {}

local CONNECT, DATA, TIME = "org.apache.kafka.connect.data.", "io.debezium.data.",
  "io.debezium.time."
local OBJECT, ARRAY, QUOTE, BITS_MAX = 123, 91, 34, 1000000

--- Returns the converted text of a value that is not null, or nil if it is not of the type.
---@alias sediment.changelog.converter fun(raw: string): string?

---@class sediment.changelog.plan
---@field schema table
---@field convert? sediment.changelog.converter nil if nothing is to be converted
---@field columns table<string, sediment.changelog.converter> of a struct
---@field logical string[] the names of those columns
---@field zoned? table<string, true> the columns that are timestamps with a zone
---@field has_arrays? boolean one of those is an array
---@field unknown string[] descriptions of the types that are kept as they came

local function quoted(bytes) return bytes and '"' .. bytes .. '"' end

local function binary(raw)
  local digits = raw and raw:byte() == QUOTE and core.json_unquote(raw)
  return digits and core.from_base64(digits) or nil
end

local function parameter(schema, name)
  return type(schema.parameters) == "table" and tonumber(schema.parameters[name] or "") or nil
end

-- With decimal.format=NUMERIC, Java writes small and large numbers with an exponent.
local function plain_number(raw)
  local sign, whole, fraction, exponent = raw:match "^(%-?)(%d+)%.?(%d*)[eE]([+-]?%d%d?%d?%d?)$"
  if not sign then return raw:match "^%-?[%d.]+$" end
  local digits, point = whole .. fraction, #whole + tonumber(exponent)
  if point <= 0 then return sign .. "0." .. ("0"):rep(-point) .. digits end
  if point >= #digits then return sign .. digits .. ("0"):rep(point - #digits) end
  return sign .. digits:sub(1, point) .. "." .. digits:sub(point + 1)
end

local function decimal(schema)
  local scale = parameter(schema, "scale")
  return function(raw)
    if raw:byte() ~= QUOTE then return quoted(plain_number(raw)) end
    local bytes = scale and binary(raw)
    return quoted(bytes and core.decimal_text(bytes, scale))
  end
end

local function variable_decimal(raw)
  local members = core.json_object(raw) or {}
  local bytes, scale = binary(members.value), tonumber(members.scale or "")
  return quoted(bytes and scale and core.decimal_text(bytes, scale))
end

local function temporal(kind, per_second)
  local function convert(raw) return quoted(core.time_text(kind, raw, per_second)) end
  return function() return convert end
end

local function nested_json(raw)
  local inner = raw:byte() == QUOTE and core.json_unquote(raw)
  return inner and text.is_valid(inner) and core.json_minify(inner) or nil
end

-- The bytes are little-endian, and lack the leading zeros.
local function bits(schema)
  local length = parameter(schema, "length") or 0
  return function(raw)
    local bytes, digits = binary(raw), {}
    if not bytes then return nil end
    for i = #bytes, 1, -1 do
      for shift = 7, 0, -1 do
        digits[#digits + 1] = math.floor(bytes:byte(i) / 2 ^ shift) % 2 == 1 and "1" or "0"
      end
    end
    local significant = table.concat(digits):match "1.*" or ""
    return quoted(("0"):rep((length <= BITS_MAX and length or 1) - #significant) .. significant)
  end
end

--- By name, a function of the schema that returns the converter; false if the type needs none.
---@type table<string, (fun(schema: table): sediment.changelog.converter)|false>
local LOGICAL = {
  [CONNECT .. "Decimal"] = decimal,
  [CONNECT .. "Date"] = temporal "date",
  [CONNECT .. "Time"] = temporal("time", 1000),
  [CONNECT .. "Timestamp"] = temporal("timestamp", 1000),
  [DATA .. "VariableScaleDecimal"] = function() return variable_decimal end,
  [DATA .. "Json"] = function() return nested_json end,
  [DATA .. "Bits"] = bits,
  [TIME .. "Date"] = temporal "date",
  [TIME .. "Time"] = temporal("time", 1000),
  [TIME .. "MicroTime"] = temporal("time", 1000000),
  [TIME .. "NanoTime"] = temporal("time", 1000000000),
  [TIME .. "Timestamp"] = temporal("timestamp", 1000),
  [TIME .. "MicroTimestamp"] = temporal("timestamp", 1000000),
  [TIME .. "NanoTimestamp"] = temporal("timestamp", 1000000000),
}
for prefix, names in pairs {
  [DATA] = "Enum EnumSet Uuid Xml Ltree Tsvector DoubleVector FloatVector SparseVector "
    .. "geometry.Point geometry.Geometry geometry.Geography",
  [TIME] = "ZonedTimestamp ZonedTime Year Interval IsoDate IsoTime IsoTimestamp",
} do
  for name in names:gmatch "%S+" do LOGICAL[prefix .. name] = false end
end

local REMEDIES = {
  [TIME .. "MicroDuration"] = "; for exact intervals, set interval.handling.mode=string",
}

local function apply(convert, raw) return raw == "null" and raw or convert(raw) end

local function of_items(convert, first)
  return convert and function(raw)
    if raw:byte() ~= first then return nil end
    local names, values = text.split(raw)
    for i = 1, #values do
      values[i] = apply(convert, values[i])
      if not values[i] then return nil end
    end
    return first == OBJECT and text.join(names, values) or "[" .. table.concat(values, ",") .. "]"
  end
end

local function of_struct(plan)
  return plan.logical[1] and function(raw)
    return raw:byte() == OBJECT and (types.rewrite(raw, plan)) or nil
  end
end

local function compile(schema, column, unknown)
  local plan = { schema = schema, columns = {}, logical = {}, unknown = unknown }
  if type(schema) ~= "table" then return plan end
  local name, logical = schema.name, LOGICAL[schema.name]
  if logical ~= nil then
    plan.convert = logical and logical(schema) or nil
    return plan
  end
  -- Every struct has a name, such as that of its table.
  local is_foreign = type(name) == "string" and column
    and (schema.type ~= "struct" or name:find "^io%.debezium%.data%.")
  if is_foreign then
    table.insert(unknown, ("the column '%s' has the type %s, which is kept as it came%s"):format(
      column, name, REMEDIES[name] or ""))
    return plan
  end
  for _, field in ipairs(type(schema.fields) == "table" and schema.fields or {}) do
    local its_name = type(field) == "table" and field.field
    if type(its_name) == "string" then
      plan.columns[its_name] = compile(field, column or its_name, unknown).convert
      plan.logical[#plan.logical + 1] = plan.columns[its_name] and its_name or nil
      plan.has_arrays = plan.has_arrays or plan.columns[its_name] and field.items ~= nil
      if field.name == TIME .. "ZonedTimestamp" then
        plan.zoned = plan.zoned or {}
        plan.zoned[its_name] = true
      end
    end
  end
  local inner = schema.items or schema.values
  plan.convert = inner
    and of_items(compile(inner, column, unknown).convert, schema.items and ARRAY or OBJECT)
    or of_struct(plan)
  return plan
end

---@param schema any a Connect schema, from text.decode
---@return sediment.changelog.plan
function types.compile(schema) return compile(schema, nil, {}) end

--- Returns a struct with its columns converted, and whether one of them is in the set `kept`.
---@param raw string
---@param plan? sediment.changelog.plan
---@param kept? table<string, boolean> JSON texts that are not converted
---@return string, boolean
function types.rewrite(raw, plan, kept)
  local rewritten, result = core.json_rewrite(raw, plan and plan.logical[1] and plan.columns, kept)
  return rewritten or text.reject("the column '%s' does not have the type of its schema", result),
    result
end

return types
