-- Whether a cursor has reported a value that may have left the log without a tombstone (see
-- memory/reclaimed.lua). Maintenance deletes such a key while the table's file has it. A rebuilt
-- file or overlay simply lacks it, which only a comparison shows.
local expiry = require "sediment.table.rules.expiry_events"

local reclaimed = {}

local function is_at_risk(cursor, deadline, p, offset)
  return expiry.has_passed(cursor.tbl, deadline) and offset <= select(4, cursor.goal:partition(p))
end

---@param cursor sediment.table.cursor
---@return boolean
function reclaimed.is_possible(cursor)
  local base, goal = cursor.base, cursor.goal
  if base.build == goal.build and base.overlay == goal.overlay then return false end
  for p = 0, goal.partitions - 1 do
    if select(4, goal:partition(p)) >= 0 then return true end
  end
  return false
end

--- Does a bounded step from `cursor.at`. Returns where to continue, or nil and the result.
---@param cursor sediment.table.cursor
---@return integer? at
---@return boolean? has_any
function reclaimed.search(cursor)
  local pin = cursor.base.pin
  if pin then
    local at, _, value, offset, p, _, _, _, deadline = pin:next(cursor.at, cursor.prefix, true)
    if value and is_at_risk(cursor, deadline, p, offset) then return nil, true end
    if at then return at end
  end
  for key, version in pairs(cursor.beside_file) do
    local own = cursor.deadlines.beside_file[key]
    if own and is_at_risk(cursor, own.deadline, version[1], version[2]) then return nil, true end
  end
  return nil, false
end

return reclaimed
