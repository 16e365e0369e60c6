-- What topic:erase knows about the topic of a store:window. job/FORMAT.md specifies its keys.
local errors = require "sediment.base.errors"
local keys = require "sediment.admin.topics.keys"

local erase_windows = { HEADER_KEY = "t" }

local WINDOW_KEY = "^w" .. ("%d"):rep(13) .. "(.*)$"
local HEADER = '^{.*"job":"[%w_]+","size_ms":%d+,"step_ms":%d+,"format":'
local ALL_RECORDS = { isolation = "uncommitted" }

---@param stored? string
---@return string? key as it was passed to window:add
function erase_windows.key_of(stored) return stored and stored:match(WINDOW_KEY) end

--- Whether a window has saved its settings in the topic. Keys alone may look alike by chance.
---@param topic sediment.topic
---@return boolean
function erase_windows.has_header(topic)
  local found = false
  keys.scan(topic, ALL_RECORDS, function(_, _, key, value)
    found = key == erase_windows.HEADER_KEY and (value or ""):find(HEADER) ~= nil
    return found
  end)
  return found
end

--- Whether the log of a partition has a window's value for one of the keys.
---@param topic sediment.topic
---@param p integer
---@param wanted table<string, true>
---@return boolean
function erase_windows.has_value(topic, p, wanted)
  if not errors.must(topic:config())["cleanup.policy"]:find "compact" then return false end
  for _, stored, value in topic:records { partition = p } do
    local key = erase_windows.key_of(stored)
    if not key and stored ~= erase_windows.HEADER_KEY then return false end
    if value and wanted[key] then return true end
  end
  return false
end

return erase_windows
