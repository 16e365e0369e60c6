-- Iterates over a table together with the keys that a transaction or a job has not committed.
--
-- This decides only which keys to visit; the caller's `get` has their values. A step takes about
-- the same time however many keys are noted. A key that is new to both during an iteration is
-- not visited, so a loop that adds keys ends.
local SortedKeys = require "sediment.table.shared.sorted_keys"
local ordered = require "sediment.table.shared.ordered"
local range = require "sediment.table.shared.range"

---@class sediment.table.uncommitted
---@field tbl table
---@field count integer of noted keys
---@field ranks table<string, integer> the order of their first notes
---@field is_absent table<string, boolean>
---@field sorted table|false those that are not absent, once an iteration has needed them
---@field skips table<boolean, table<string, string>> by direction: the first and the last of
--- consecutive keys of the table that are absent
local Uncommitted = {}
Uncommitted.__index = Uncommitted

---@class sediment.table.uncommitted.source
---@field get fun(key: string, stored: any): any
---@field refresh fun() notes the keys that have changed
---@field is_pinned? boolean it may have keys that the table has lost since `refresh`
---@field advance? fun(key: string?) all keys up to this one, or to the end, have been read

---@param tbl table
---@return sediment.table.uncommitted
function Uncommitted.new(tbl)
  local self = setmetatable({ tbl = tbl }, Uncommitted)
  self:clear()
  return self
end

--- Open iterations continue, in the table alone.
function Uncommitted:clear()
  self.count, self.ranks, self.is_absent, self.sorted = 0, {}, {}, false
  self.skips = { [false] = {}, [true] = {} }
end

--- Notes a key for which the caller's view may differ from the table, or from what it was.
---@param key string
---@param is_absent boolean
function Uncommitted:note(key, is_absent)
  local was_listed, sorted = self.is_absent[key] == false, self.sorted
  if not self.ranks[key] then self.ranks[key], self.count = self.count + 1, self.count + 1 end
  self.is_absent[key] = is_absent
  if not sorted then return end
  if was_listed and is_absent then sorted:remove(key) end
  if not (was_listed or is_absent) then sorted:add(key) end
end

local function sorted_keys(self)
  if self.sorted then return self.sorted end
  local sorted = SortedKeys.new()
  for key, is_absent in pairs(self.is_absent) do
    if not is_absent then sorted:add(key) end
  end
  self.sorted = sorted
  return sorted
end

-- Without the skips, a loop that takes and deletes the first key would revisit all earlier ones.
local function next_stored(self, walk)
  local key = walk.stored()
  if not (key and self.is_absent[key]) then return key or false end
  local skips, skipped = self.skips[walk.reverse], {}
  local last
  repeat
    last, skipped[#skipped + 1] = skips[key] or key, key
    if last ~= key then walk.stored = range.keys(self.tbl, last, walk.stop, walk.reverse, false) end
    key = walk.stored()
  until not (key and self.is_absent[key])
  for _, first in ipairs(skipped) do skips[first] = last end
  return key or false
end

-- Returns the next key, and whether to visit it.
local function next_key(self, walk, source)
  local reverse = walk.reverse
  source.refresh()
  if walk.ranks ~= self.ranks then
    local was_cleared = walk.ranks ~= nil
    walk.ranks, walk.newest, walk.ahead = self.ranks, was_cleared and 0 or self.count, nil
    walk.stored = range.keys(self.tbl, walk.start, walk.stop, reverse, walk.inclusive)
  end
  if walk.ahead == nil then walk.ahead = next_stored(self, walk) end
  if source.is_pinned then source.refresh() end
  local ahead, key = walk.ahead, sorted_keys(self):next(walk.start, reverse, walk.inclusive)
  if range.comes_first(key, ahead, walk.stop, reverse) then
    return key, source.is_pinned or self.ranks[key] <= walk.newest
  end
  walk.ahead = nil
  return ahead or nil, true
end

---@param options sediment.range_options already checked
---@param source sediment.table.uncommitted.source
---@return fun(): string?, any
function Uncommitted:range(options, source)
  local start, stop, reverse, inclusive = ordered.bounds(options)
  local walk = { start = start, stop = stop, reverse = reverse, inclusive = inclusive }
  local left = options.limit or math.huge
  return function()
    while left > 0 do
      local key, is_visited = next_key(self, walk, source)
      if source.advance then source.advance(key) end
      if not key then break end
      walk.start, walk.inclusive = key, false
      local value
      if is_visited then value = source.get(key) end
      if value ~= nil then
        left = left - 1
        return key, value
      end
    end
    left = 0
    return nil
  end
end

--- Visits the noted keys, and then the other keys of `stored`.
---@param stored fun(): string?, any an iteration of the table
---@param get fun(key: string, stored: any): any
---@return fun(): string?, any
function Uncommitted:pairs(stored, get)
  local sorted, ranks, newest, last = sorted_keys(self), self.ranks, self.count, false
  local function is_noted(key) return ranks[key] and ranks[key] <= newest end
  return function()
    while last ~= nil do
      last = sorted:next(last, false, false)
      local value
      if is_noted(last) then value = get(last) end
      if value ~= nil then return last, value end
    end
    for key, stored_value in stored do
      local value
      if not is_noted(key) then value = get(key, stored_value) end
      if value ~= nil then return key, value end
    end
    return nil
  end
end

--- Calls `f` for each key that a cursor of the table has yet to report. Returns false if it cannot
--- name all that have changed.
---@param cursor table from the table's new_cursor
---@param f fun(context: any, key: string)
---@param context any
---@return boolean
function Uncommitted.drain(cursor, f, context)
  local rounds = 2 -- The first may have begun before this call.
  while rounds > 0 do
    local status, key = cursor:next()
    if status == false or status == "resync" then return false end
    if key then f(context, key) end
    if status == nil then rounds = rounds - 1 end
  end
  return true
end

return Uncommitted
