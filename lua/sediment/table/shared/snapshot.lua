-- Reads a shared table as of one instant, whatever is published later. Each entry links to the one
-- that it replaces, and the pin keeps their file mapped (csrc/lua/table/pin.c).
local deadlines = require "sediment.table.rules.deadlines"

local Snapshot = {}
Snapshot.__index = Snapshot

--- Returns nil if the table is not in a shared file, or if the topic may never have had that state.
---@param state table
---@return table?
function Snapshot.of(state)
  if not state.map or state.source ~= state.map then return nil end
  local cursor = state.ordered and state.new_cursor(state, "") -- for ranges
  local pin, _, _, _, _, _, _, is_blurred = state.map:pin()
  local self = setmetatable({ state = state, pin = pin, cursor = cursor }, Snapshot)
  if pin and not is_blurred then return self end
  self:close()
  return nil
end

--- Returns true and a value that nobody else has, or false if the file is corrupt.
---@param key string
---@param instant sediment.table.instant
---@return boolean, any
function Snapshot:get(key, instant)
  local state = self.state
  local text, offset, _, p, deadline = self.pin:entry(key)
  if not text or deadline and deadlines.has_passed(state, deadline, instant) then
    return text ~= false
  end
  if not state.decode then return true, text end
  return true, (state.decode(text, key, p, offset))
end

function Snapshot:close()
  if self.pin then self.pin:close() end
  if self.cursor then self.cursor:close() end
end

return Snapshot
