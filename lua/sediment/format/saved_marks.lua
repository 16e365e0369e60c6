-- Carries base/json_marks.lua through a checkpoint, whose tables are numbered.
local marks = require "sediment.base.json_marks"

local saved_marks = {}

--- Returns the large integers by table and key, or nil if there are none.
---@param list_tables fun(): table[] it encodes the state, so it is called only if necessary
---@return table?
function saved_marks.collect(list_tables)
  if not next(marks.digits) then return nil end
  local saved = {}
  for id, t in ipairs(list_tables()) do
    saved[id] = marks.digits[t] and { marks.digits[t], marks.quoted[t] }
  end
  return next(saved) and saved
end

---@param saved? table from `collect`
---@param tables table[]
function saved_marks.restore(saved, tables)
  for id, pair in pairs(saved or {}) do
    marks.digits[tables[id]], marks.quoted[tables[id]] = pair[1], pair[2]
  end
end

return saved_marks
