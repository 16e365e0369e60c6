-- Undoes a caller's changes to a decoded value whose write was rejected.
--
-- Reads of an in-memory table return the value itself, and callers edit it before they write it
-- back. A write therefore marks the key as `lent`, and applying a record clears the mark. If it is
-- still there at the next read, the value is decoded again from `texts`. Only a value that a
-- snapshot has saved decoded has no text there, and is read from the log.
local deep_copy = require "sediment.base.deep_copy"
local errors = require "sediment.base.errors"
local lookahead = require "sediment.table.memory.lookahead"
local origins = require "sediment.table.memory.origins"
local published = require "sediment.table.memory.published"

local lending = {}

---@param self table
---@param key string
function lending.mark(self, key)
  if self.decode and type(self.values[key]) == "table" then self.lent[key] = true end
  local old = self.before and published.entries(self.before)[key]
  if old and old.text then old.is_lent = true end
end

--- Returns a value that nobody else has. One from a snapshot is plain data, so it can be copied.
---@param self table
---@param key string
---@param value table
---@param old? table|false the published entry, if the value is from there
---@param p integer
---@param offset integer
---@return any
function lending.copy(self, key, value, old, p, offset)
  local text = self.texts and self.texts[key]
  if old then text = old.text end
  if text then return (self.decode(text, key, p, offset)) end
  return deep_copy(value)
end

local function decode_again(self, key)
  local offset, _, p = origins.get(self.origins, self.values, key)
  if offset == origins.UNKNOWN then
    self.starts[p], self.summary = nil, false
    return false
  end
  local text, message, code = self.texts and self.texts[key], nil, nil
  if not text then text, message, code = lookahead.fetch(self, key, p, offset) end
  if not text then return text, message, code end
  local value = self.decode(text, key, p, offset)
  if not self.lent[key] then return true end
  if offset ~= origins.get(self.origins, self.values, key) then return false end
  self.lent[key] = nil
  if value ~= nil then self.values[key] = value end
  return true
end

--- Before a change, so that on_change gets the old value as it was in the log.
---@param self table
---@param key string
function lending.try_restore(self, key)
  if self.on_change and self.lent[key] then pcall(decode_again, self, key) end
end

--- Raises its failures, as reads do.
---@param self table
---@param key string
function lending.restore(self, key)
  for _ = 1, 3 do
    if not self.lent[key] then return end
    local done, message, code = decode_again(self, key)
    -- Whatever removed the record from the log also changes the key.
    if done == false then done, message, code = self.read_on(self) end
    errors.must(done, message, code)
  end
  if self.lent[key] then errors.fail("busy", "the value of the key keeps changing") end
end

---@param self table
function lending.restore_all(self)
  while next(self.lent) do lending.restore(self, next(self.lent) --[[@as string]]) end
end

return lending
