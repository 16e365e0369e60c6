-- Reads a range of one partition of a copy's source or target into a record buffer.
local core = require "sediment.core"
local must = require("sediment.base.check").or_throw
local record_size = require "sediment.base.record_size"

--- The returned function adds up to `room` records, and stops once they have `bytes_left` bytes. It
--- returns their number, which is 0 only at the end, and their size. It raises failures as error
--- objects, and the records before a failure stay in the buffer.
---@param from_end table see ends.lua
---@param p integer
---@param from integer
---@param to integer
---@return fun(buffer: userdata, room: integer, bytes_left: integer): integer, integer
return function(from_end, p, from, to)
  if not from_end.is_cluster and not from_end.changes_records then
    local reader = must(core.range_reader(from_end.topic or from_end.partition, p, from, to))
    return function(buffer, room, bytes_left)
      if not reader then return 0, 0 end
      local count, bytes, message, code = core.fill(reader, buffer, room, bytes_left)
      must(nil, message, code)
      if count == 0 then reader = reader:close() end
      return count, bytes
    end
  end
  local next_record = from_end:records(p, from, to)
  ---@param buffer any
  return function(buffer, room, bytes_left)
    local count, bytes = 0, 0
    while count < room and bytes < bytes_left do
      local offset, key, value, timestamp, headers = next_record()
      if not offset then break end
      buffer:add(offset, key, value, timestamp, headers)
      count, bytes = count + 1, bytes + record_size(key, value, headers)
    end
    return count, bytes
  end
end
