-- The deadline of each value that a cursor has last reported, for table/rules/expiry_events.lua.
--
-- The table's file has most of them. The exceptions are kept here: keys that change around an
-- expiry, until the cursor's round ends, and records of an overlay, until the file has them.
local expiry = require "sediment.table.rules.expiry_events"

---@class sediment.table.reported_deadlines
---@field tbl table
---@field known table<string, integer|false> overrides the file
---@field beside_file table<string, table> the same across rounds, with the overlay's positions
---@field carried table<string, integer|false> `known` of the next round
---@field cache table<string, integer|false> of the base's file
---@field cached integer
local Deadlines = {}
Deadlines.__index = Deadlines

-- A lookup in the base's file passes every later entry of the key, so hot keys need a cache.
local CACHED_MAX = 4096

---@param tbl table
---@return sediment.table.reported_deadlines
function Deadlines.new(tbl)
  local self = { tbl = tbl, known = {}, beside_file = {}, carried = {}, cache = {}, cached = 0 }
  return setmetatable(self, Deadlines)
end

local function deadline_in_file(self, base, key)
  if not base.pin then return false end
  if self.cache[key] == nil then
    if self.cached == CACHED_MAX then self.cache, self.cached = {}, 0 end
    self.cache[key], self.cached = select(5, base.pin:entry(key)) or false, self.cached + 1
  end
  return self.cache[key]
end

local function last_of(self, key, in_file)
  if self.known[key] ~= nil then return self.known[key] end
  if self.beside_file[key] then return self.beside_file[key].deadline end
  return in_file
end

-- A deadline that has not passed cannot end before another record of this round.
local function remember(self, key, in_file, deadline)
  if expiry.has_passed(self.tbl, deadline) or expiry.has_passed(self.tbl, in_file) then
    self.known[key] = deadline or false
  end
end

local function take(self, key, in_file)
  local last = last_of(self, key, in_file)
  if self.known[key] ~= nil then self.known[key] = nil end
  if self.beside_file[key] then self.beside_file[key] = nil end
  return last
end

--- Notes an entry of the heap, and returns the deadline that it replaces.
---@param key string
---@param deadline? integer
---@param linked? integer the deadline of the entry that it links to
---@param is_in_span boolean then the link skips the span's earlier entries
---@return integer|false|nil
function Deadlines:replace_linked(key, deadline, linked, is_in_span)
  local last = take(self, key, linked)
  if is_in_span then remember(self, key, linked, deadline) end
  return last
end

-- Whether the overlay may show another deadline for the key than the file does.
local function may_differ(goal, key, deadline, was_beside_file)
  if deadline then return true end
  if not goal.pin then return false end
  return was_beside_file or select(5, goal.pin:entry(key))
end

--- The same for any other change. Without an offset, the file may lack it.
---@param cursor sediment.table.cursor
---@param key string
---@param deadline? integer
---@param offset? integer
---@param p? integer
---@return integer|false|nil
function Deadlines:replace(cursor, key, deadline, offset, p)
  local goal, was_beside_file = cursor.goal, self.beside_file[key]
  local in_file = deadline_in_file(self, cursor.base, key)
  local last = take(self, key, in_file)
  local is_in_file = not goal.overlay or offset and goal:has_applied(p, offset)
  if not is_in_file and may_differ(goal, key, deadline, was_beside_file) then
    self.beside_file[key] = { deadline = deadline or false, partitions = goal.own }
  else
    remember(self, key, in_file, deadline)
  end
  return last
end

---@param base sediment.table.view
---@param key string
---@return integer|false|nil
function Deadlines:last(base, key) return last_of(self, key, deadline_in_file(self, base, key)) end

--- Keeps the deadline of a key whose change is left to the next round.
---@param base sediment.table.view
---@param key string
function Deadlines:carry(base, key)
  local last = self:last(base, key)
  if expiry.has_passed(self.tbl, last) then self.carried[key] = last end
end

local function has_reached(goal, partitions)
  for p, own in pairs(partitions) do
    if own.position > 0 and not goal:has_applied(p, own.position - 1) then return false end
  end
  return true
end

--- Call when `goal` becomes the cursor's base.
---@param goal sediment.table.view
---@param has_file_changed boolean
function Deadlines:reach_goal(goal, has_file_changed)
  if next(self.known) or next(self.carried) then self.known, self.carried = self.carried, {} end
  if self.cached > 0 then self.cache, self.cached = {}, 0 end
  if not next(self.beside_file) then return end
  if goal.overlay and not has_file_changed then return end
  local kept = {}
  for key, entry in pairs(self.beside_file) do
    if goal.overlay and not has_reached(goal, entry.partitions) then kept[key] = entry end
  end
  self.beside_file = kept
end

return Deadlines
