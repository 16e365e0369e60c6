-- Searches __sediment_mirrors, which all mirrors of a target write to, and reads no part twice.
local errors = require "sediment.base.errors"

local must = errors.must

-- Compaction leaves few records in the older offsets, so the windows grow steeply.
local FIRST_WINDOW, GROWTH = 256, 64
local HIDDEN = "an open transaction hides the progress in the target"

---@class sediment.mirror.target.backward_search
---@field topic any
---@field is_cluster boolean
---@field prefix string of the keys that are remembered
---@field values table<string, string|false> the last of each key from `unread` on
---@field unread integer where the part that has not been read ends
---@field window integer the length of the next read
local History = {}
History.__index = History

---@param topic any
---@param is_cluster boolean
---@param prefix string
---@param to integer where the search begins, going backwards
---@return sediment.mirror.target.backward_search
function History.new(topic, is_cluster, prefix, to)
  return setmetatable({
    topic = topic, is_cluster = is_cluster, prefix = prefix, values = {}, unread = to,
    window = FIRST_WINDOW,
  }, History)
end

--- Calls `visit(key, value)` for the committed records of a cluster's topic. Returns the offset
--- that it has reached, which is before `to` at an open transaction.
---@param topic any
---@param from integer
---@param to integer
---@param visit fun(key: string?, value: string?)
---@return integer
function History.scan(topic, from, to, visit)
  local reader = must(require("sediment.kafka.core").reader(topic, 0, from, to))
  local offset, key, value = reader:next()
  while offset do
    visit(key, value)
    offset, key, value = reader:next()
  end
  local position = reader:position()
  reader:close()
  if key then errors.fail(value, key) end
  return position
end

local function read_window(self, from)
  local found, prefix, to = {}, self.prefix, self.unread
  local function visit(key, value)
    if key and key:sub(1, #prefix) == prefix then found[key] = value or false end
  end
  if not self.is_cluster then
    for _, key, value in self.topic:records { partition = 0, from = from, to = to } do
      visit(key, value)
    end
  elseif History.scan(self.topic, from, to, visit) < to then
    errors.fail("busy", HIDDEN)
  end
  for key, value in pairs(found) do
    if self.values[key] == nil then self.values[key] = value end
  end
  self.unread, self.window = from, self.window * GROWTH
end

--- Returns the last value of a key that has the prefix.
---@param key string
---@return string?
function History:get(key)
  local start = self.values[key] == nil and must(self.topic:earliest(0))
  while self.values[key] == nil and self.unread > start do
    -- A reader fetches ahead, into the part that was read before. That must stay a small share.
    local most = self.window > FIRST_WINDOW and GROWTH * self.window or self.window
    read_window(self, self.unread - start <= most and start or self.unread - self.window)
  end
  return self.values[key] or nil
end

return History
