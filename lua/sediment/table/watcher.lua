-- table:watch, for both kinds of table. A table provides:
--
--   new_cursor(self, prefix)   its changes from now on (shared/cursor.lua)
--   refresh(self)              applies new records
local Poller = require "sediment.scheduler.poller"
local check = require "sediment.base.check"
local core = require "sediment.core"
local kv_topic = require "sediment.table.kv.topic"
local vigil = require "sediment.table.vigil"

---@class sediment.watcher
---@field package tbl table
---@field package cursor table
---@field package closed boolean
local Watcher = { __name = "sediment.watcher" }
Watcher.__index = Watcher

local watcher = {}

local OPTIONS = { prefix = "string" }
local ROUNDS, REPAIRS, STEPS_WITHOUT_YIELD = 2, 10, 1024
local WAKE_UP_BYTES = 4096 -- what a wake-up counts as for the pace
local BLOCK_MS = 500 -- A wait that blocks notices neither added partitions nor retention.

local RESYNC = "the file of the table %s was corrupt, so deletions may have been missed; "
  .. "discard what was derived from it: every live key is reported again"

---@param tbl table
---@return nil, string, string
function watcher.resync(tbl) return nil, RESYNC:format(tbl.name), "resync" end

local function is_closed(self) return self.closed or self.tbl.closed or self.tbl.life.closed end

local function closed() return nil, "the watcher or its table was closed meanwhile", "closed" end

-- Returns a change that the table already has, nothing, or nil, message, code.
local function next_change(self)
  local tbl, rounds, repairs, steps = self.tbl, ROUNDS, 0, 0
  while rounds > 0 do
    if is_closed(self) then return closed() end
    local status, key, value, offset, p = self.cursor:next()
    if key then
      if value and tbl.map and tbl.decode then value = tbl.decode(value, key, p, offset) end
      return key, value, offset, p
    end
    if status == "resync" then return watcher.resync(tbl) end
    steps, rounds = steps + 1, status == nil and rounds - 1 or rounds
    if status == false then
      local done, message, code = tbl.catch_up(tbl)
      repairs = repairs + 1
      if not done or repairs > REPAIRS then return nil, message, code end
    elseif status and steps % STEPS_WITHOUT_YIELD == 0 and not tbl.scheduler:allows "wait" then
      return nil, "the watcher is far behind, and this phase cannot wait; poll again", "busy"
    elseif status and tbl.pace then
      tbl.pace(0)
    end
  end
end

-- The ends come before the update, so that a record between the two is not slept through.
local function log_ends(tbl)
  local topic, list = tbl.topic, {}
  list.sum = tbl.log.bounds_sum(topic)
  local count, message, code = topic:partitions()
  if not count then return nil, message, code end
  for p = 0, count - 1 do
    local start, log_end, why = tbl.log.bounds(topic, p)
    if not start then return nil, log_end, why end
    list[3 * p + 1], list[3 * p + 2], list[3 * p + 3] = topic, p, log_end
  end
  return list
end

-- All watchers of a table wait under one key, so the scheduler runs one check for them.
local function await(self, list, deadline)
  local tbl = self.tbl
  local group, left = tbl.watchers, math.max(0, deadline - core.monotonic_ms())
  local closes = group.closes
  function list.has_changed()
    return group.closes ~= closes or tbl.log.bounds_sum(tbl.topic) ~= list.sum
      or tbl.kv and not tbl.log.check_topic(tbl.topic)
  end
  function list.is_cancelled() return self.closed end
  local busy_ms = left
  if not tbl.scheduler:can_yield() then
    busy_ms = math.min(left, BLOCK_MS)
  elseif tbl.log.waits_on_network then
    busy_ms = math.min(left, Poller.until_tick(1))
  end
  return vigil.await(tbl, list, left, busy_ms, group)
end

--- Returns the next change: its key, the new value or nil for a deletion, and the offset and
--- partition of its record. Returns nil if there is none in time.
---@param timeout_ms? integer without it, there is no limit
---@return string? key, any value_or_message, integer|string|nil offset_or_code, integer? partition
function Watcher:poll(timeout_ms)
  check.receiver(self, Watcher, "poll", 2)
  local tbl = self.tbl
  if self.closed then error("use after close: the watcher is closed", 2) end
  if is_closed(self) then error("use after close: the table or its store is closed", 2) end
  check.timeout("poll", 1, timeout_ms, 2)
  if timeout_ms ~= 0 or tbl.log.waits_on_network then tbl.scheduler:mode("poll", "wait", 2) end
  local deadline = core.monotonic_ms() + (timeout_ms or math.huge)
  local key, value, offset, p = next_change(self)
  while not (key or value) do
    if tbl.kv then kv_topic.check(tbl) end -- The update reports a failure.
    if is_closed(self) then return closed() end
    local list, message, code = log_ends(tbl)
    if is_closed(self) then return closed() end
    local done, why, its_code = tbl.refresh(tbl)
    key, value, offset, p = next_change(self)
    if key or value then break end
    if not done then return nil, why, its_code end
    if not list then return nil, message, code end
    if core.monotonic_ms() >= deadline then return nil end
    local came
    came, message, code = await(self, list, deadline)
    if came == nil and not is_closed(self) then return nil, message, code end
    if came == "over" then deadline = 0 end
    if came == true and tbl.pace then tbl.pace(WAKE_UP_BYTES) end
    if is_closed(self) then return closed() end
  end
  return key, value, offset, p
end

--- May be called again. A `poll` in another coroutine returns `closed`.
---@return true
function Watcher:close()
  check.receiver(self, Watcher, "close", 2)
  if self.closed then return true end
  local group = self.tbl.watchers
  self.closed, group.open[self], group.closes = true, nil, group.closes + 1
  self.cursor:close()
  self.tbl.scheduler:notify()
  return true
end

Watcher.__close = Watcher.close

function Watcher:__tostring()
  return "sediment.watcher (" .. (is_closed(self) and "closed" or self.tbl.name) .. ")"
end

local function new(tbl, prefix)
  if not tbl.watchers then
    local group = { closes = 0, open = setmetatable({}, { __mode = "k" }) }
    tbl.watchers = setmetatable(group, { __index = tbl })
  end
  local self = { tbl = tbl, cursor = tbl.new_cursor(tbl, prefix), closed = false }
  tbl.watchers.open[self] = true
  return setmetatable(self, Watcher)
end

--- Gives a class of tables the method `watch`.
---@param class table
---@param check_open function
function watcher.add_to(class, check_open)
  ---@class sediment.table
  local Table = class

  --- Returns a watcher of the changes from now on.
  ---@param options? { prefix?: string }
  ---@return sediment.watcher
  function Table:watch(options)
    check_open(self, "watch")
    return new(self, check.options("watch", 1, options, OPTIONS).prefix or "")
  end
end

--- Releases the files that the table's watchers keep mapped.
---@param tbl table
function watcher.release_all(tbl)
  for each in pairs(tbl.watchers and tbl.watchers.open or {}) do each.cursor:close() end
end

return watcher
