-- The changes of an in-memory table that a watcher has not polled yet. It has the methods of a
-- shared table's cursor.
local origins = require "sediment.table.memory.origins"
local published = require "sediment.table.memory.published"

local Cursor = {}
Cursor.__index = Cursor

-- Beyond this many changes only their keys are noted, and reported with their latest values.
-- Their expiries are counted, and reported first.
local CHANGES_MAX = 10000

-- The report of an absent key stands for its last expiry.
local function has_expiry_to_report(tbl, key, expiries)
  if tbl.values[key] == nil then return expiries > 1 end
  return expiries > 0
end

local function change_of(tbl, key, value)
  if value == nil then return { key } end
  local offset, _, p = origins.get(tbl.origins, tbl.values, key)
  return { key, value, offset, p }
end

---@param key string
---@param value any
---@param is_expiry? boolean
function Cursor:push(key, value, is_expiry)
  if key:sub(1, #self.prefix) ~= self.prefix then return end
  if self.noted[key] then
    if is_expiry then self.noted[key] = self.noted[key] + 1 end
    return
  end
  self.last = self.last + 1
  if self.last - self.first < CHANGES_MAX then
    self.changes[self.last] = change_of(self.tbl, key, value)
  else
    self.changes[self.last], self.noted[key] = key, is_expiry and 1 or 0
  end
end

---@param tbl table
---@param prefix string
---@return table
function Cursor.new(tbl, prefix)
  local self = { tbl = tbl, prefix = prefix, changes = {}, noted = {}, first = 1, last = 0 }
  tbl.cursors = tbl.cursors or setmetatable({}, { __mode = "k" })
  tbl.cursors[self] = true
  return setmetatable(self, Cursor)
end

---@return true?, string?, any, integer?, integer?
function Cursor:next()
  local change = self.changes[self.first]
  if not change or published.view(self.tbl) then return nil end
  local expiries = self.noted[change]
  if expiries and has_expiry_to_report(self.tbl, change, expiries) then
    self.noted[change] = expiries - 1
    return true, change
  end
  self.changes[self.first], self.first = nil, self.first + 1
  if type(change) == "string" then
    self.noted[change] = nil
    change = change_of(self.tbl, change, self.tbl.values[change])
  end
  return true, change[1], change[2], change[3], change[4]
end

function Cursor:close()
  self.tbl.cursors[self], self.changes, self.noted = nil, {}, {}
end

return Cursor
