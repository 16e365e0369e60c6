-- The bookmark of a mirror that may not use its consumer group: a file in a local store
-- (FORMAT.md). What it says stays true, so a lost, old or copied file only costs a search.
local Source = require "sediment.mirror.source"
local core = require "sediment.core"

local FORMAT = "sediment-bookmark 1 %.0f %s\n"
local PATTERN = "^sediment%-bookmark 1 (%d+) ([^\n]+)\n$"

---@class sediment.mirror.local_bookmark
---@field store any
---@field name string
local LocalBookmark = {}
LocalBookmark.__index = LocalBookmark

local function digest(key, text) return core.digest("", { { key = key, value = text } }, false) end

---@param store any
---@param target sediment.mirror.target
---@return sediment.mirror.local_bookmark
function LocalBookmark.new(store, target)
  local name = "sediment.bookmark-" .. digest(Source.cluster_id(target.store), target.key)
  return setmetatable({ store = store, name = name }, LocalBookmark)
end

--- States that a progress is the last that a producer has written in its epoch.
---@param producer? string its id and epoch
---@param text? string the progress
---@return string?
function LocalBookmark.seal(producer, text) return producer and text and digest(producer, text) end

---@return integer? offset, string? seal
function LocalBookmark:read()
  local offset, seal = (core.read_note(self.store, self.name) or ""):match(PATTERN)
  return offset and tonumber(offset), seal
end

--- Ignores failures, because a store that is full must still be drained.
---@param offset integer
---@param seal? string
function LocalBookmark:write(offset, seal)
  pcall(core.write_note, self.store, self.name, FORMAT:format(offset, seal or "/"))
end

return LocalBookmark
