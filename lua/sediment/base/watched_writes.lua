-- Reports the writes to a store to the jobs whose scripts are running (job/script_calls.lua).
--
-- `life.watchers` is a set of those, and nil while there is none. A watcher hears of each write
-- that fails. One that guards the store also sees each write beforehand, and may reject it. It has
-- to find out by itself whether the caller is its script.
local watched_writes = { guards = 0 }

---@class sediment.write_watcher
---@field is_guard boolean
---@field check_write fun(self, name: string)
---@field note_write fun(self, method: string, name: string?, message: string, code: string?)

local NONE = {}

local all = setmetatable({}, { __mode = "k" })

---@param life table
---@param watcher sediment.write_watcher
function watched_writes.add(life, watcher)
  life.watchers = life.watchers or {}
  life.watchers[watcher], all[watcher] = true, true
  if watcher.is_guard then watched_writes.guards = watched_writes.guards + 1 end
end

---@param life table
---@param watcher sediment.write_watcher
function watched_writes.remove(life, watcher)
  life.watchers[watcher], all[watcher] = nil, nil
  if not next(life.watchers) then life.watchers = nil end
  if watcher.is_guard then watched_writes.guards = watched_writes.guards - 1 end
end

--- The name of a topic or a table of any backend.
---@param object any
---@return string
function watched_writes.name_of(object) return tostring(object):match "%((.*)%)$" or "" end

--- Raises if the caller is a script that must not make this write.
---@param life table
---@param name string of the topic
function watched_writes.check(life, name)
  for watcher in pairs(life.watchers or NONE) do
    if watcher.is_guard then watcher:check_write(name) end
  end
end

--- Takes the results of a write, and returns them.
---@param life? table nil if the store is not known
---@param method string
---@param object any the topic or the table, if there is just one
---@return any ...
function watched_writes.note(life, method, object, ...)
  local done, message, code = ...
  if done or message == nil then return ... end
  for watcher in pairs(life and (life.watchers or NONE) or all) do
    watcher:note_write(method, object and watched_writes.name_of(object), message, code)
  end
  return ...
end

return watched_writes
