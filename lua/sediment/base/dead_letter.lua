-- Composes a dead letter, with the headers that Kafka Connect uses for the origin and the error.
local PREFIX, TRUNCATED = "__connect.errors.", "__sediment.errors.truncated"
local FIELD_MAX, HEADERS_MAX, OWN_HEADERS = 256, 100000, 4

---@class sediment.dead_letter
---@field key? string
---@field value? string
---@field headers table[]
---@field truncated? string the incomplete parts, separated by commas

---@param record table as consumer:poll returns it
---@param message string
---@param minimal? boolean keep only the start of key and value, and none of the record's headers
---@param extra? table|false one more header
---@return sediment.dead_letter
return function(record, message, minimal, extra)
  local headers, original, cut = {}, record.headers or {}, {}
  local letter = { key = record.key, value = record.value, headers = headers }
  for _, part in ipairs(minimal and { "key", "value" } or {}) do
    if #(record[part] or "") > FIELD_MAX then
      letter[part], cut[#cut + 1] = record[part]:sub(1, FIELD_MAX), part
    end
  end
  local kept = minimal and 0 or #original
  local room = HEADERS_MAX - OWN_HEADERS - (extra and 1 or 0)
  if kept > room then kept = room - 1 end
  if kept < #original then cut[#cut + 1] = "headers" end
  for i = 1, kept do headers[i] = original[i] end
  headers[#headers + 1] = { PREFIX .. "topic", record.topic }
  headers[#headers + 1] = { PREFIX .. "partition", ("%d"):format(record.partition) }
  headers[#headers + 1] = { PREFIX .. "offset", ("%.0f"):format(record.offset) }
  headers[#headers + 1] = { PREFIX .. "exception.message", message }
  if extra then headers[#headers + 1] = extra end
  if cut[1] then
    letter.truncated = table.concat(cut, ",")
    headers[#headers + 1] = { TRUNCATED, letter.truncated }
  end
  return letter
end
