-- Detects a fold's edits of its record, which other windows and on_late get too. A copy for each
-- fold would cost more, and lose the marks of decoded values.
local record_edits = {}

local spare ---@type any[]? Taken while in use, because a fold may add to another window.

local function is_data(value)
  local class = getmetatable(value)
  return type(class) ~= "table" or not rawget(class, "__name") -- A handle is no part of a record.
end

-- Appends the table, and its keys and values. Returns the new length.
local function add(list, n, t, seen)
  local first = n + 2
  list[n + 1], n = t, first
  local has_tables = false
  for key, value in next, t do
    list[n + 1], list[n + 2], n = key, value, n + 2
    if type(value) == "table" then has_tables = true end
  end
  list[first] = n
  if not has_tables then return n end
  seen = seen or { [t] = true }
  for i = first + 2, n, 2 do
    local value = list[i]
    if type(value) == "table" and not seen[value] and is_data(value) then
      seen[value] = true
      n = add(list, n, value, seen)
    end
  end
  return n
end

---@param record table
---@return any[] list
---@return integer length
function record_edits.snapshot(record)
  local list = spare or {}
  spare = nil
  return list, add(list, 0, record)
end

--- Whether the record is as `snapshot` has found it. Call it once.
---@param list any[]
---@param length integer
---@return boolean
function record_edits.is_unchanged(list, length)
  local at = 0
  while at < length do
    local t, last = list[at + 1], list[at + 2]
    at = at + 2
    for key, value in next, t do
      local old = list[at + 2]
      local is_same = old == value or old ~= old and value ~= value -- NaN
      if not is_same or list[at + 1] ~= key then return false end
      at = at + 2
    end
    if at ~= last then return false end
  end
  spare = list
  return true
end

return record_edits
