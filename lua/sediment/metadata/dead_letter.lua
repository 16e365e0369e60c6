-- Composes a dead letter, with the headers that Kafka Connect uses for the origin and the error.
local PREFIX, TRUNCATED = "__connect.errors.", "__sediment.errors.truncated"
local TIMESTAMP = "__sediment.errors.timestamp"
local FIELD_MAX, HEADERS_MAX, OWN_HEADERS = 256, 100000, 4

local dead_letter = { TIMESTAMP = TIMESTAMP }

-- These would hide the letter from a queue, a table or a window on its topic.
local INERT, ACTIVE = {}, {}
for _, name in ipairs { "expires", "expired", "renewal" } do
  local active, inert = "sediment." .. name, "__sediment.errors." .. name
  INERT[active], ACTIVE[inert] = inert, active
end

local function renamed(header, names)
  return names[header[1]] and { names[header[1]], header[2] } or header
end

--- Returns a record's own header as it was before it became part of a letter.
---@param header table
---@return table
function dead_letter.restore(header) return renamed(header, ACTIVE) end

--- The header with the record's timestamp, since a letter gets a new one.
---@param record table
---@return table?
function dead_letter.timestamp(record)
  return record.timestamp and { TIMESTAMP, ("%.0f"):format(record.timestamp) }
end

---@class sediment.dead_letter
---@field key? string
---@field value? string
---@field headers table[]
---@field truncated? string the incomplete parts, separated by commas

---@param record table as consumer:poll returns it
---@param message string
---@param minimal? boolean keep only the start of key and value, and none of the record's headers
---@param extra? table[] more headers
---@return sediment.dead_letter
function dead_letter.compose(record, message, minimal, extra)
  extra = extra or {}
  local headers, original, cut = {}, record.headers or {}, {}
  local letter = { key = record.key, value = record.value, headers = headers }
  for _, part in ipairs { "key", "value" } do
    if minimal and #(record[part] or "") > FIELD_MAX then
      letter[part], cut[#cut + 1] = record[part]:sub(1, FIELD_MAX), part
    end
  end
  local kept = minimal and 0 or #original
  local room = HEADERS_MAX - OWN_HEADERS - #extra
  if kept > room then kept = room - 1 end
  if kept < #original then cut[#cut + 1] = "headers" end
  for i = 1, kept do headers[i] = renamed(original[i], INERT) end
  headers[#headers + 1] = { PREFIX .. "topic", record.topic }
  headers[#headers + 1] = { PREFIX .. "partition", ("%d"):format(record.partition) }
  headers[#headers + 1] = { PREFIX .. "offset", ("%.0f"):format(record.offset) }
  headers[#headers + 1] = { PREFIX .. "exception.message", message }
  table.move(extra, 1, #extra, #headers + 1, headers)
  if cut[1] then
    letter.truncated = table.concat(cut, ",")
    headers[#headers + 1] = { TRUNCATED, letter.truncated }
  end
  return letter
end

return dead_letter
