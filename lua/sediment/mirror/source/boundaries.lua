-- Chooses the offsets up to which a pass reads a cluster, so that it splits no transaction.
local Progress = require "sediment.mirror.progress"
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local must = errors.must

local SEARCH_MS, MAX_WAIT_MS = 20, 10000

---@class sediment.mirror.source.boundaries
---@field log table see copy/endpoint.lua
---@field lookup any asks for many log ends at once
---@field waiting_ms? number since when transactions have overlapped
local Boundaries = {}
Boundaries.__index = Boundaries

local function kafka() return require "sediment.kafka.core" end

---@param log table
---@return sediment.mirror.source.boundaries
function Boundaries.new(log)
  return setmetatable({ log = log, lookup = must(kafka().source(log.store)) }, Boundaries)
end

local function count_records(topic, p, from, to)
  local count = 0
  for _ in topic:records { partition = p, from = from, to = to, isolation = "uncommitted" } do
    count = count + 1
  end
  return count
end

-- A transaction that has ended after the start of an open one may be visible in part. Its marker
-- takes an offset, which readers skip. So does one that was in the midst of its commit.
local function splits_nothing(self, stable)
  local topic = self.log.topic
  for i, log_end in ipairs(must(kafka().ends(topic, #stable, true))) do
    local hidden = log_end - stable[i]
    if hidden > 0 and count_records(topic, i - 1, stable[i], log_end) < hidden then return false end
  end
  return true
end

-- Returns nil while transactions overlap.
local function find(self, offsets, stable)
  local boundary = require "sediment.kafka.table.boundary"
  local found = must(boundary.find(self.log.topic, offsets, SEARCH_MS))
  if found then return found end
  return splits_nothing(self, stable) and stable or nil
end

--- Returns the end of each partition, counted from 1. The second result is "waiting" if they are
--- the mirror's own offsets, since it waits for a boundary, and "split" if that took too long.
---@param count integer of partitions
---@param progress sediment.mirror.progress
---@param hidden sediment.mirror.source.hidden_records is updated
---@return integer[], ("waiting"|"split")?
function Boundaries:next(count, progress, hidden)
  local list = {}
  for p = 0, count - 1 do list[2 * p + 1], list[2 * p + 2] = self.log.name, p end
  local stable = must(self.lookup:ends(list))
  local function request_log_ends() return must(kafka().ends(self.log.topic, count, true)) end
  hidden:update(core.monotonic_ms(), stable, request_log_ends)

  local offsets, has_records = {}, false
  for i, log_end in ipairs(stable) do
    offsets[i] = math.min(log_end, Progress.offset(progress, i - 1))
    if log_end > offsets[i] then has_records = true end
  end
  if not has_records then return stable end

  local found = find(self, offsets, stable)
  if found then
    self.waiting_ms = nil
    return found
  end
  self.waiting_ms = self.waiting_ms or core.monotonic_ms()
  if core.monotonic_ms() - self.waiting_ms < MAX_WAIT_MS then return offsets, "waiting" end
  return stable, "split"
end

function Boundaries:close() self.lookup:close() end

return Boundaries
