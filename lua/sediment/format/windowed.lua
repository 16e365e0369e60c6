-- The keys in the changelogs of Kafka Streams' window and session stores.
local binary = require("sediment.format.binary").formats

local windowed = {}

local int32, int64 = binary.int32, binary.int64

-- Other bytes rarely pass for a time in this range, so a wrong format is noticed.
local function is_time(bytes) return bytes ~= nil and bytes:find "^%z[%z\1-\31]" ~= nil end

local function time_text(bytes) return is_time(bytes) and int64.text(bytes) or nil end

local function time_bytes(text)
  local bytes = int64.bytes(text)
  return is_time(bytes) and bytes or nil
end

--- KEY@START. A store that retains duplicates numbers them, which is spelled KEY@START#NUMBER.
---@param inner sediment.format.binary
---@return sediment.format.binary
function windowed.window(inner)
  local self = {
    stored = inner.stored .. " followed by a start time and a sequence number",
    spelled = "KEY@START, where KEY is " .. inner.spelled,
  }
  function self.text(bytes)
    if #bytes < 12 then return nil end
    local key, start = inner.text(bytes:sub(1, -13)), time_text(bytes:sub(-12, -5))
    local number = int32.text(bytes:sub(-4))
    return key and start and key .. "@" .. start .. (number == "0" and "" or "#" .. number)
  end
  function self.bytes(text)
    local key, start, number = text:match "^(.*)@(%d+)#(%-?%d+)$"
    if not key then key, start = text:match "^(.*)@(%d+)$" end
    if not key then return nil end
    key, start, number = inner.bytes(key), time_bytes(start), int32.bytes(number or "0")
    return key and start and number and key .. start .. number
  end
  return self
end

--- KEY@START-END. The bytes have the end first.
---@param inner sediment.format.binary
---@return sediment.format.binary
function windowed.session(inner)
  local self = {
    stored = inner.stored .. " followed by an end time and a start time",
    spelled = "KEY@START-END, where KEY is " .. inner.spelled,
  }
  function self.text(bytes)
    if #bytes < 16 then return nil end
    local key = inner.text(bytes:sub(1, -17))
    local stop, start = time_text(bytes:sub(-16, -9)), time_text(bytes:sub(-8))
    return key and start and stop and key .. "@" .. start .. "-" .. stop
  end
  function self.bytes(text)
    local key, start, stop = text:match "^(.*)@(%d+)%-(%d+)$"
    if not key then return nil end
    key, start, stop = inner.bytes(key), time_bytes(start), time_bytes(stop)
    return key and start and stop and key .. stop .. start
  end
  return self
end

return windowed
