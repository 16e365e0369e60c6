-- Finds the last value of a key in the progress topic, which all mirrors of a target write to. It
-- reads backward from the end, and no part twice.
local errors = require "sediment.base.errors"
local reader = require "sediment.copy.reader"

local must = errors.must

-- Compaction leaves few records in the older offsets, so the windows grow steeply.
local FIRST_WINDOW, GROWTH = 256, 64
local HIDDEN = "an open transaction hides the progress in the target"

---@class sediment.mirror.target.backward_search
---@field topic any
---@field is_cluster boolean
---@field prefix string of the keys that are remembered
---@field values table<string, string|false> the last of each key from `unread_end` on
---@field unread_end integer where the part that has not been read ends
---@field window integer the length of the next read
local BackwardSearch = {}
BackwardSearch.__index = BackwardSearch

---@param topic any
---@param is_cluster boolean
---@param prefix string
---@param to integer where the search begins
---@return sediment.mirror.target.backward_search
function BackwardSearch.new(topic, is_cluster, prefix, to)
  return setmetatable({
    topic = topic, is_cluster = is_cluster, prefix = prefix, values = {}, unread_end = to,
    window = FIRST_WINDOW,
  }, BackwardSearch)
end

local function read_window(self, from)
  local found, prefix, to = {}, self.prefix, self.unread_end
  local function visit(_, key, value)
    if key and key:sub(1, #prefix) == prefix then found[key] = value or false end
  end
  if not self.is_cluster then
    for offset, key, value in self.topic:records { partition = 0, from = from, to = to } do
      visit(offset, key, value)
    end
  elseif reader.scan(self.topic, 0, from, to, visit) < to then
    errors.fail("busy", HIDDEN)
  end
  for key, value in pairs(found) do
    if self.values[key] == nil then self.values[key] = value end
  end
  self.unread_end, self.window = from, self.window * GROWTH
end

-- A reader fetches ahead, into the part that was read before. That must stay a small fraction, so
-- the last window takes all that is left.
local function window_start(self, log_start)
  local longest = self.window
  if self.window > FIRST_WINDOW then longest = GROWTH * self.window end
  if self.unread_end - log_start <= longest then return log_start end
  return self.unread_end - self.window
end

--- Returns the last value of a key that has the prefix.
---@param key string
---@return string?
function BackwardSearch:get(key)
  if self.values[key] == nil then
    local log_start = must(self.topic:earliest(0))
    while self.values[key] == nil and self.unread_end > log_start do
      read_window(self, window_start(self, log_start))
    end
  end
  return self.values[key] or nil
end

--- Returns the last value of every key that has the prefix; false for a tombstone.
---@return table<string, string|false>
function BackwardSearch:all()
  local log_start = must(self.topic:earliest(0))
  while self.unread_end > log_start do read_window(self, window_start(self, log_start)) end
  return self.values
end

return BackwardSearch
