-- Detects a fold's edits of its record, which other windows and on_late get too. A copy for each
-- fold would cost more, and lose the marks of decoded values.
local record_edits = {}

local ITEM_BYTES = 8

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

--- Lets the next snapshot use the list again.
---@param list any[]
function record_edits.release(list) spare = list end

-- For the table that follows index `at`.
local function is_table_unchanged(list, at)
  local t, last = list[at + 1], list[at + 2]
  at = at + 2
  for key, value in next, t do
    local old = list[at + 2]
    local is_same = old == value or old ~= old and value ~= value -- NaN
    if not is_same or list[at + 1] ~= key then return false end
    at = at + 2
  end
  return at == last
end

--- Whether the record is as `snapshot` has found it.
---@param list any[]
---@param length integer
---@return boolean
function record_edits.is_unchanged(list, length)
  local at = 0
  while at < length do
    if not is_table_unchanged(list, at) then return false end
    at = list[at + 2]
  end
  return true
end

--- Notes for each table of the record whether it is still as in every snapshot.
---@param list any[]
---@param length integer
---@param is_unchanged table<table, boolean>
function record_edits.note_tables(list, length, is_unchanged)
  local at = 0
  while at < length do
    local t = list[at + 1]
    is_unchanged[t] = is_unchanged[t] ~= false and is_table_unchanged(list, at)
    at = list[at + 2]
  end
end

--- About the bytes of the record.
---@param list any[]
---@param length integer
---@return integer
function record_edits.size(list, length)
  local size = ITEM_BYTES * length
  for i = 4, length, 2 do
    if type(list[i]) == "string" then size = size + #list[i] end
  end
  return size
end

return record_edits
