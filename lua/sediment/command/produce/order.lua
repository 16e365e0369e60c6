-- Notices keys whose last row is not their newest, since the last row's value wins.
--
-- Memory is bounded. It follows the input's first keys to the end, which finds rows that are
-- sorted by time, and the other keys while they are recent, which finds rows grouped by key.
local check = require "sediment.base.check"
local text = require "sediment.command.terminal.text"

---@class sediment.row_order
---@field private first table<string, any> the newest time, by key
---@field private recent table<string, any>
---@field private bytes integer of the keys in the map that is being filled
---@field private is_full boolean whether that is `recent`
---@field private stale table<string, true> keys whose last row is not their newest
---@field private example? string such a key that is no longer followed
---@field private name? string of the field that stands in for a missing --timestamp
---@field private rises? boolean a key's time has increased
local Order = {}
Order.__index = Order

local MAX_BYTES, ENTRY_BYTES = 1024 * 1024, 64
local DATE = '^"?(%d%d%d%d%-%d%d%-%d%d[^"]*)'

---@return sediment.row_order
function Order.new()
  return setmetatable({ first = {}, recent = {}, stale = {}, bytes = 0, is_full = false }, Order)
end

--- Without --timestamp, the first field of the first row that has a date stands in for it.
---@param values string[] that row's fields
---@param names string[]
---@return integer? column
function Order:choose_date(values, names)
  for i, value in ipairs(values) do
    if value:find(DATE) then
      self.name = names[i]
      return i
    end
  end
  return nil
end

---@private
---@param key string
function Order:make_room(key)
  self.bytes = self.bytes + #key + ENTRY_BYTES
  if self.bytes <= MAX_BYTES then return end
  for stale in pairs(self.stale) do
    if self.recent[stale] then self.example, self.stale[stale] = stale, nil end
  end
  self.recent, self.bytes, self.is_full = {}, #key + ENTRY_BYTES, true
end

---@param key string
---@param time number|string milliseconds, or a date in ISO 8601
function Order:add(key, time)
  local newest = self.first[key] or self.recent[key]
  if not newest then self:make_room(key) end
  if newest and time < newest then
    self.stale[key] = true
    return
  end
  self.rises, self.stale[key] = self.rises or newest and time > newest, nil
  local times = self.is_full and not self.first[key] and self.recent or self.first
  times[key] = time
end

---@param key string
---@param value string the row's field in the column of dates
---@param name string of that field
function Order:add_dated(key, value, name)
  local date = name == self.name and value:match(DATE)
  if date then self:add(key, date) end
end

---@param is_compacted boolean otherwise the rows are probably events, of which some come late
---@return string?
function Order:warning(is_compacted)
  if self.example then self.stale[self.example] = true end
  local key = check.sorted_keys(self.stale)[1]
  -- A date that nobody named may be any attribute, so it counts only if it never increases.
  if not key or self.rises and (self.name or not is_compacted) then return nil end
  local by = self.name and (" by the field '%s'"):format(text.escaped(self.name)) or ""
  local warning = "the last row of the key %s is not its newest%s; every row was appended, but "
    .. "in tables and compaction the last one wins"
  return warning:format(check.shown(key), by)
end

return Order
