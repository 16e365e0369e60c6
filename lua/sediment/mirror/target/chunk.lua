-- The records of one transaction of a mirror, outside the Lua heap.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local source_header = require "sediment.metadata.source_header"

local must = errors.must

---@class sediment.mirror.target.chunk
---@field buffer any
---@field spans any[] four items each: topic name, partition, index of the last record, false
---@field count integer of the source's records
---@field bytes integer their size, with that of skipped ones
---@field condition? fun(tx: sediment.transaction) raises if a local target must not take the chunk
---@field is_full? boolean it must be committed before more is read
---@field keys? table<string, true> of its first `indexed` records
---@field indexed? integer
local Chunk = {}
Chunk.__index = Chunk

---@return sediment.mirror.target.chunk
function Chunk.new()
  return setmetatable({ buffer = core.buffer(), spans = {}, count = 0, bytes = 0 }, Chunk)
end

function Chunk:clear()
  self.buffer:clear()
  self.spans, self.count, self.bytes = {}, 0, 0
  self.condition, self.keys, self.indexed, self.is_full = nil, nil, nil, nil
end

--- Clears it, and returns its memory.
function Chunk:free()
  self:clear()
  self.buffer:free()
end

---@param key string
---@return boolean
function Chunk:has_key(key)
  local keys = self.keys or {}
  for i = (self.indexed or 0) + 1, #self.buffer do
    local its_key = self.buffer:record(i).key
    if its_key then keys[its_key] = true end
  end
  self.keys, self.indexed = keys, #self.buffer
  return keys[key] == true
end

--- Iterates over the runs of records for one partition: topic name, partition, first, last index.
---@return fun(): string?, integer, integer, integer
function Chunk:each_span()
  local spans, i, last = self.spans, -3, 0
  return function()
    i = i + 4
    local first = last + 1
    last = spans[i + 2] or last
    return spans[i], spans[i + 1], first, last
  end
end

local function end_span(self, topic, p)
  local spans = self.spans
  local n = #spans
  if spans[n - 3] == topic and spans[n - 2] == p then n = n - 4 end
  spans[n + 1], spans[n + 2], spans[n + 3], spans[n + 4] = topic, p, #self.buffer, false
end

--- Adds a record of the mirror's own.
---@param topic string
---@param p integer
---@param record { key: string?, value: string?, timestamp: integer, headers: table? }
function Chunk:add(topic, p, record)
  must(self.buffer:add(0, record.key, record.value, record.timestamp, record.headers))
  end_span(self, topic, p)
end

--- Adds the records of a record buffer.
---@param target sediment.mirror.target
---@param p integer
---@param records any
---@param bytes integer
function Chunk:extend(target, p, records, bytes)
  local zero = target.is_cluster and 1 or 0 -- librdkafka cannot send a timestamp of 0.
  must(self.buffer:extend(records, source_header.NAME, target.source_id, zero))
  self.count = self.count + #records
  self.bytes = self.bytes + bytes + #records * #(target.source_id or "")
  end_span(self, target.name, p)
end

return Chunk
