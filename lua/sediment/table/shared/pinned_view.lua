-- Reads a shared table as of one instant, whatever is published later. Each entry links to the one
-- that it replaces, and the pin keeps their file mapped (csrc/lua/table/pin.c).
local deadlines = require "sediment.table.rules.deadlines"

local PinnedView = {}
PinnedView.__index = PinnedView

--- Returns nil if the table is not in a shared file, or if the topic may never have had that state.
---@param tbl table
---@return table?
function PinnedView.of(tbl)
  if not tbl.map or tbl.source ~= tbl.map then return nil end
  local cursor = tbl.ordered and tbl.new_cursor(tbl, "") -- for ranges
  local pin, _, _, _, _, _, _, is_blurred = tbl.map:pin()
  local self = setmetatable({ tbl = tbl, pin = pin, cursor = cursor }, PinnedView)
  if pin and not is_blurred then return self end
  self:close()
  return nil
end

--- Returns true and a value that nobody else has, or false if the file is corrupt.
---@param key string
---@param instant sediment.table.instant
---@return boolean, any
function PinnedView:get(key, instant)
  local tbl = self.tbl
  local text, offset, _, p, deadline = self.pin:entry(key)
  if not text then return text ~= false end
  if deadline and deadlines.has_passed(tbl, deadline, instant) then return true end
  if not tbl.decode then return true, text end
  return true, (tbl.decode(text, key, p, offset))
end

function PinnedView:close()
  if self.pin then self.pin:close() end
  if self.cursor then self.cursor:close() end
end

return PinnedView
