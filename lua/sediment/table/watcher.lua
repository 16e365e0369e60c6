-- table:watch, for both kinds of table. A table provides:
--
--   new_cursor(self, prefix)   its changes from now on (shared/changes/cursor.lua)
--   refresh(self)              applies new records
local lazy = require "sediment.base.lazy"

local Poller = require "sediment.scheduler.poller"
local backend = require "sediment.table.backend"
local check = require "sediment.base.check"
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"
local idle_poller = lazy.require "sediment.table.update.idle_poller"
local kv_topic = require "sediment.table.kv.current_topic"
local late_formats = require "sediment.table.values.late_formats"
local own_values = lazy.require "sediment.table.memory.own_values"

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
local CLOSED = "the watcher or its table was closed meanwhile"
local FAR_BEHIND = "the watcher is far behind, and this phase cannot wait; poll again"

---@param tbl table
---@return nil, string, string
function watcher.resync(tbl) return nil, RESYNC:format(tbl.name), "resync" end

local must = failures.must

local function is_closed(self) return self.closed or backend.is_closed(self.tbl) end

local function check_open(self)
  if is_closed(self) then failures.fail("closed", CLOSED) end
end

local function pace(tbl, steps)
  if steps % STEPS_WITHOUT_YIELD == 0 and not tbl.scheduler:allows "wait" then
    failures.fail("busy", FAR_BEHIND)
  end
  if tbl.pace then tbl.pace(0) end
end

-- The cursor of a shared table has bytes, and that of an in-memory table has the table's own value.
local function value_of(tbl, value, key, p, offset)
  if not (value and tbl.decode) then return value end
  if tbl.map then return (tbl.decode(value, key, p, offset)) end
  return tbl.has_own_values and own_values.copy(value) or value
end

-- Returns a change that the table already has, or nil.
local function next_change(self)
  local tbl, rounds, repairs, steps = self.tbl, ROUNDS, 0, 0
  while rounds > 0 and repairs <= REPAIRS do
    if is_closed(self) then check_open(self) end
    local status, key, value, offset, p = self.cursor:next()
    if key and tbl.awaits_formats then must(late_formats.check(tbl)) end
    if key then return key, value_of(tbl, value, key, p, offset), offset, p end
    steps = steps + 1
    if status == "resync" then
      failures.fail("resync", RESYNC:format(tbl.name))
    elseif status == nil then
      rounds = rounds - 1
    elseif status == false then
      must(tbl.catch_up(tbl))
      repairs = repairs + 1
    else
      pace(tbl, steps)
    end
  end
  return nil
end

local function log_ends(tbl)
  local topic = tbl.topic
  local list = { sum = tbl.log.bounds_sum(topic) }
  for p = 0, must(topic:partitions()) - 1 do
    local _, log_end = backend.bounds(tbl, p)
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
    if group.closes ~= closes then return true end
    if tbl.log.bounds_sum(tbl.topic) ~= list.sum then return true end
    return tbl.kv and not tbl.log.check_topic(tbl.topic)
  end
  function list.is_cancelled() return self.closed end
  local busy_ms = left
  if not tbl.scheduler:can_yield() then
    busy_ms = math.min(left, BLOCK_MS)
  elseif tbl.log.waits_on_network then
    busy_ms = math.min(left, Poller.until_tick(1))
  end
  return idle_poller.await(tbl, list, left, busy_ms, group)
end

local function poll(self, deadline)
  local tbl = self.tbl
  local key, value, offset, p = next_change(self)
  while not key do
    if tbl.kv then kv_topic.check(tbl) end -- The update reports a failure.
    check_open(self)
    -- The ends come before the update, so that a record between the two is not slept through.
    local list, ends_message, ends_code = failures.catch(log_ends, tbl)
    check_open(self)
    local done, message, code = tbl.refresh(tbl)
    key, value, offset, p = next_change(self)
    if key then break end -- A failure can wait for the next call.
    must(done, message, code)
    must(list, ends_message, ends_code)
    if core.monotonic_ms() >= deadline then return nil end
    local came = await(self, list, deadline)
    if came == "over" then deadline = 0 end
    if came == true and tbl.pace then tbl.pace(WAKE_UP_BYTES) end
  end
  return key, value, offset, p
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
  return failures.results(pcall(poll, self, core.monotonic_ms() + (timeout_ms or math.huge)))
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
---@param check_table function
function watcher.add_to(class, check_table)
  ---@class sediment.table
  local Table = class

  --- Returns a watcher of the changes from now on.
  ---@param options? { prefix?: string }
  ---@return sediment.watcher
  function Table:watch(options)
    check_table(self, "watch")
    return new(self, check.options("watch", 1, options, OPTIONS).prefix or "")
  end
end

--- Releases the files that the table's watchers keep mapped.
---@param tbl table
function watcher.release_all(tbl)
  if not tbl.watchers then return end
  for each in pairs(tbl.watchers.open) do each.cursor:close() end
end

return watcher
