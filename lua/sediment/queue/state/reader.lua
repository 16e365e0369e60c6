-- Reads a partition ahead of a queue's cursor. Opening a reader costs more than a take, and a
-- transaction may run again, so records stay here until the cursor has passed them.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local layout = require "sediment.queue.state.layout"
local record_tables = require "sediment.consumer.record_tables"

local AHEAD, AHEAD_BYTES = 128, 32 * 1024
local FAR = 256 -- Opening another reader is cheaper than reading past this many records.
local MOST_OPEN = 64 -- Each reader may hold a descriptor.

---@class sediment.queue.reader
---@field topic sediment.topic
---@field name string
---@field partition integer
---@field key string of its cursor
---@field from integer the cursor, as last seen
---@field position integer the offset after what has been read
---@field list table[] the records between those two, from index `first` on
---@field first integer
---@field cleaned integer the cleaned end when it was opened
---@field handle any
---@field text? string the cursor's last known value
---@field cursor? sediment.queue.cursor what that says
local Reader = {}
Reader.__index = Reader

---@param topic sediment.topic
---@param name string
---@param p integer
---@return sediment.queue.reader
function Reader.new(topic, name, p)
  return setmetatable({
    topic = topic, name = name, partition = p, key = layout.cursor_key(p), from = -1,
    position = -1, list = {}, first = 1, cleaned = -1, handle = false,
  }, Reader)
end

function Reader:close()
  if self.handle then self.handle:close() end
  self.handle = false
end

--- Forgets the records before an offset. After a compaction it forgets all, since `erase` may have
--- removed some.
---@param offset integer
---@param cleaned integer
function Reader:seek(offset, cleaned)
  if offset < self.from or offset > self.position + FAR or cleaned ~= self.cleaned then
    self:close()
    self.list, self.first, self.position, self.cleaned = {}, 1, offset, cleaned
  end
  local list, first = self.list, self.first
  if list[first] and list[first].offset < offset then first = first + 1 end
  while list[first] and list[first].offset < offset do first = first + 1 end
  if first > AHEAD or first > 1 and not list[first] then
    self.list, first = table.move(list, first, #list, 1, {}), 1
  end
  self.from, self.first = offset, first
end

-- Returns whether it has moved.
local function fill(self)
  local message, code
  if not self.handle then
    self.position = math.max(self.position, self.from)
    self.handle, message, code = core.reader(self.topic, self.partition, self.position, false)
    if not self.handle then return nil, message, code end
  end
  local added, _
  local list = self.list
  added, _, message, code =
    record_tables.fill(core.fill, self.handle, list, AHEAD, AHEAD_BYTES, self.name, self.partition)
  if added > 0 or not message then self.position = self.handle:position() end
  while list[self.first] and list[self.first].offset < self.from do self.first = self.first + 1 end
  local has_failed = message and code ~= "would_block"
  if has_failed or self.partition >= MOST_OPEN then self:close() end
  if added == 0 and message then return nil, message, code end
  return added > 0
end

--- Returns the record that many after the cursor's, or just nil at the log end. It returns a
--- failure, since a take continues with the other partitions.
---@param index integer
---@return table? record, string? message, string? code
function Reader:peek(index)
  while not self.list[self.first + index] do
    local has_moved, message, code = fill(self)
    if not has_moved then return nil, message, code end
  end
  return self.list[self.first + index]
end

--- Reads one record without moving. Returns nil if the log lacks it, or it cannot be read.
---@param offset integer
---@param or_later? boolean
---@return table?
function Reader:record_at(offset, or_later)
  local other = Reader.new(self.topic, self.name, self.partition)
  other:seek(offset, 0)
  local record = other:peek(0)
  other:close()
  if record and record.offset ~= offset and not or_later then return nil end
  return record
end

--- Returns the offset after the corrupt records at which `peek` has failed.
---@return integer offset
function Reader:end_of_corruption()
  local handle = errors.must(core.reader(self.topic, self.partition, self.position, false))
  local from, to, code = self.position, self.position, nil ---@type any, any, any
  if select(3, handle:next()) == "corrupt" then from, to, code = handle:skip() end
  handle:close()
  errors.must(from, to, code)
  return to
end

return Reader
