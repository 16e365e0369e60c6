-- Chooses the offsets up to which a pass reads a cluster, so that it splits no transaction.
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local must = errors.must

local BOUNDARY_MS, HOLD_MS = 20, 10000

---@class sediment.mirror.source.boundaries
---@field log table an end; see ends.lua
---@field lookup any asks for many log ends at once
---@field held_ms? number since when transactions have overlapped
local Cuts = {}
Cuts.__index = Cuts

local function kafka() return require "sediment.kafka.core" end

---@param log table
---@return sediment.mirror.source.boundaries
function Cuts.new(log)
  return setmetatable({ log = log, lookup = must(kafka().source(log.store)) }, Cuts)
end

-- A transaction that has ended after the start of an open one may be visible in part. Its marker
-- takes an offset, which readers skip. So does one that was in the midst of its commit.
local function splits_nothing(self, stable)
  local topic = self.log.topic
  for i, log_end in ipairs(must(kafka().ends(topic, #stable, true))) do
    local range = { partition = i - 1, from = stable[i], to = log_end, isolation = "uncommitted" }
    local count = 0
    if log_end > stable[i] then
      for _ in topic:records(range) do count = count + 1 end
    end
    if count < log_end - stable[i] then return false end
  end
  return true
end

--- Returns the end of each partition, counted from 1. The second result is "held" if they are the
--- positions, since it waits for a boundary, and "split" once it has waited too long.
---@param count integer of partitions
---@param places table<integer, sediment.mirror.partition>
---@return integer[], ("held"|"split")?
function Cuts:next(count, places)
  local list, positions, has_more = {}, {}, false
  for p = 0, count - 1 do list[2 * p + 1], list[2 * p + 2] = self.log.name, p end
  local stable = must(self.lookup:ends(list))
  for i, log_end in ipairs(stable) do
    positions[i] = math.min(log_end, places[i - 1] and places[i - 1].position or 0)
    has_more = has_more or log_end > positions[i]
  end
  if not has_more then return stable end
  local boundary = require "sediment.kafka.table.boundary"
  local found, message, code = boundary.find(self.log.topic, positions, BOUNDARY_MS)
  if found ~= false or splits_nothing(self, stable) then
    self.held_ms = nil
    return found ~= false and must(found, message, code) or stable
  end
  self.held_ms = self.held_ms or core.monotonic_ms()
  if core.monotonic_ms() - self.held_ms < HOLD_MS then return positions, "held" end
  return stable, "split"
end

function Cuts:close() self.lookup:close() end

return Cuts
