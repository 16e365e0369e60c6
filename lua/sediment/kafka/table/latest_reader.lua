-- A reader that returns only the last record of each key, in the order of their offsets. It reads
-- its whole range before it returns the first record.
--
-- Each key has one row, which is an index into parallel arrays. The rows form a circular list that
-- starts and ends at HEAD, and a new record moves its key's row to the end. The list is therefore
-- always sorted by offset, and superseded records take no memory.
local core = require "sediment.kafka.core"

local HEAD = 1

---@class sediment.kafka.latest_reader
---@field inner table the reader of all records
---@field rows? table<string, integer> by key, until the range has been read
---@field keys (string|false)[]
---@field offsets (integer|false)[]
---@field values (string|false)[] false for a tombstone
---@field timestamps (integer|false)[]
---@field headers table<integer, table>
---@field before integer[] the previous row in the list
---@field after integer[] the next row in the list
---@field current integer the row that was returned last
local LatestReader = {}
LatestReader.__index = LatestReader

-- Returns false at `until_ms`, and continues at the next call.
local function gather(self, until_ms)
  local inner, next_record = self.inner, self.inner.next
  local rows, keys, before, after = self.rows, self.keys, self.before, self.after
  local offsets, values, timestamps = self.offsets, self.values, self.timestamps
  local headers_of = self.headers
  while not until_ms or core.monotonic_ms() < until_ms do
    local offset, key, value, timestamp, headers = next_record(inner)
    if not offset then
      if key then return nil, key, value end
      self.rows = nil
      return true
    end
    if key then
      local row = rows[key]
      if row then
        after[before[row]] = after[row]
        before[after[row]] = before[row]
      else
        row = #keys + 1
        rows[key] = row
        keys[row] = key
      end
      offsets[row] = offset
      values[row] = value or false
      timestamps[row] = timestamp
      if headers or headers_of[row] then headers_of[row] = headers end

      local last = before[HEAD]
      before[row], after[row] = last, HEAD
      after[last], before[HEAD] = row, row
    end
  end
  return false
end

--- Returns offset, key, value, timestamp and headers; nothing at the end; false if it has no record
--- yet at `until_ms`; or nil, message, code.
---@param until_ms? number
---@return any ...
function LatestReader:next(until_ms)
  if self.rows then
    local is_done, message, code = gather(self, until_ms)
    if not is_done then return is_done, message, code end
  end
  local row = self.after[self.current]
  if row == HEAD then return end
  self.current = row
  local value = self.values[row] or nil
  return self.offsets[row], self.keys[row], value, self.timestamps[row], self.headers[row]
end

---@return integer
function LatestReader:position() return self.inner:position() end

function LatestReader:close() return self.inner:close() end

---@param inner table a reader from core.reader
---@return sediment.kafka.latest_reader
return function(inner)
  return setmetatable({
    inner = inner, rows = {}, headers = {},
    keys = { false }, offsets = { false }, values = { false }, timestamps = { false },
    before = { HEAD }, after = { HEAD }, current = HEAD,
  }, LatestReader)
end
