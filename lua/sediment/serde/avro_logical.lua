-- Recognizes the logical types of Avro, Kafka Connect and Debezium. As Avro's specification
-- requires, one that is unknown or does not fit its underlying type is ignored.
local logical = {}

local CONNECT, DEBEZIUM = "org.apache.kafka.connect.data.", "io.debezium.time."
local MILLI, MICRO, NANO = 1000, 1000000, 1000000000

-- The underlying type, the kind, its units per second, and its name in a Connect schema. Connect
-- has no number for a timestamp with a zone.
local TIMES = {
  ["date"] = { "int", "date", 1, CONNECT .. "Date" },
  ["time-millis"] = { "int", "time", MILLI, CONNECT .. "Time" },
  ["time-micros"] = { "long", "time", MICRO, DEBEZIUM .. "MicroTime" },
  ["timestamp-millis"] = { "long", "instant", MILLI },
  ["timestamp-micros"] = { "long", "instant", MICRO },
  ["timestamp-nanos"] = { "long", "instant", NANO },
  ["local-timestamp-millis"] = { "long", "local_time", MILLI, DEBEZIUM .. "Timestamp" },
  ["local-timestamp-micros"] = { "long", "local_time", MICRO, DEBEZIUM .. "MicroTimestamp" },
  ["local-timestamp-nanos"] = { "long", "local_time", NANO, DEBEZIUM .. "NanoTimestamp" },
}

local BY_CONNECT_NAME = {
  [CONNECT .. "Timestamp"] = TIMES["local-timestamp-millis"],
  [DEBEZIUM .. "Date"] = TIMES.date,
  [DEBEZIUM .. "Time"] = TIMES["time-millis"],
  [DEBEZIUM .. "NanoTime"] = { "long", "time", NANO },
  ["io.debezium.data.Json"] = { "string", "json_string" },
}
for _, time in pairs(TIMES) do
  if time[4] then BY_CONNECT_NAME[time[4]] = time end
end

--- Some writers quote their numbers.
---@param value any
---@return integer?
function logical.natural(value)
  local n = tonumber(value)
  return n and n >= 0 and n < 2 ^ 31 and n % 1 == 0 and math.floor(n) or nil
end

---@param source table
---@return integer?
local function scale_of(source)
  local parameters = source["connect.parameters"]
  if source["connect.name"] == CONNECT .. "Decimal" and type(parameters) == "table" then
    local scale = tonumber(parameters.scale) -- Connect's can be negative.
    if scale and logical.natural(math.abs(scale)) then return math.floor(scale) end
  end
  if source.logicalType ~= "decimal" then return nil end
  local precision, scale = logical.natural(source.precision), logical.natural(source.scale or 0)
  return precision and scale and precision > 0 and scale <= precision and scale or nil
end

---@param t sediment.serde.avro_type
---@return boolean
local function has_scale_and_value(t)
  local scale, value = t.members[1], t.members[2]
  return #t.members == 2 and scale.name == "scale" and scale.type.kind == "int" and
    value.name == "value" and value.type.kind == "bytes" and not value.type.size
end

--- Sets the type's `kind`, `scale` and `connect_name`.
---@param t sediment.serde.avro_type
---@param source table
function logical.apply(t, source)
  local name, given = source.logicalType, source["connect.name"]
  if type(given) == "string" and #given <= 1000 then t.connect_name = given end
  local known = BY_CONNECT_NAME[given] or TIMES[name]
  if known and known[1] == t.base then
    t.kind, t.scale = known[2], known[3]
    t.connect_name = BY_CONNECT_NAME[given] and given or known[4]
    if BY_CONNECT_NAME[given] and t.scale then t.size = 1 end -- See read_time in avro.c.
  elseif t.base == "record" then
    local is_decimal = (given or t.name) == "io.debezium.data.VariableScaleDecimal"
    if is_decimal and has_scale_and_value(t) then t.kind = "scaled_decimal" end
  elseif t.base == "bytes" then
    t.scale = scale_of(source)
    local kind = name == "big-decimal" and not t.size and "big_decimal" or
      name == "uuid" and t.size == 16 and "uuid" or name == "duration" and t.size == 12 and "period"
    if t.scale then
      t.kind, t.connect_name = "decimal", CONNECT .. "Decimal"
    elseif kind then
      t.kind, t.connect_name = kind, nil
    end
  end
end

return logical
