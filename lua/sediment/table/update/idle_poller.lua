-- Watches the idle topic of a table that follows a cluster, with far less traffic than updates.
--
-- An update asks about each partition, and downloads a batch to detect a recreated topic. A lookout
-- asks only for the ends, and now and then for a *survey*. While it gets the same answers without
-- a gap, the topic is the one that the table has verified.
local core = require "sediment.core"
local idle_polls = require "sediment.topic.idle_polls"

local SURVEY_POLLS, UPDATE_POLLS = 8, 40
local GAP_MS, VERIFY_MS = 2000, 3600 * 1000

---@class sediment.table.survey
---@field ends integer[] the last stable offsets
---@field text string all that it has found

---@class sediment.table.update.idle_poller
---@field tbl table
---@field is_wanted fun(tbl: table): boolean
---@field known? sediment.table.survey from before the update that verified the topic
---@field since_ms integer wall-clock time of that survey
---@field began_ms number this and the rest are by the monotonic clock
---@field heard_ms number
---@field surveyed_ms number
---@field is_resting boolean whether that update has found no change
---@field wakes integer how often it has stopped resting
local Lookout = {}
Lookout.__index = Lookout

---@param tbl table
---@param is_wanted fun(tbl: table): boolean
---@return sediment.table.update.idle_poller
function Lookout.new(tbl, is_wanted)
  local self = { tbl = tbl, is_wanted = is_wanted, is_resting = false, wakes = 0 }
  return setmetatable(self, Lookout)
end

---@param poll_ms integer
---@return integer
function Lookout.survey_interval_ms(poll_ms) return SURVEY_POLLS * poll_ms end

--- Whether unchanged answers no longer show that the topic is the verified one.
---@param gap_ms number since the previous answer
---@param poll_ms integer
---@param age_ms number since the verification
---@return boolean
function Lookout.has_lapsed(gap_ms, poll_ms, age_ms)
  return gap_ms > poll_ms + GAP_MS or age_ms > VERIFY_MS
end

--- Call before an update of a topic that seems idle.
---@return sediment.table.survey?, string?, string?
function Lookout:prepare()
  local tbl = self.tbl
  self.since_ms, self.began_ms = core.wall_ms(), core.monotonic_ms()
  local known, message, code = tbl.log.survey(tbl.topic, self.since_ms)
  self.known, self.surveyed_ms, tbl.verified_ms = known, self.began_ms, -math.huge
  return known, message, code
end

--- Returns the table to ordinary waits and updates, which verify the topic each second.
function Lookout:wake()
  local tbl = self.tbl
  tbl.verified_ms = math.min(tbl.verified_ms, core.monotonic_ms())
  local was_resting = self.is_resting
  self.known, self.is_resting = nil, false
  if not was_resting then return end
  self.wakes = self.wakes + 1
  tbl.scheduler:notify() -- For vigil.lua.
end

--- Call after each round.
---@param is_unchanged boolean whether it has succeeded without a change
function Lookout:conclude(is_unchanged)
  if not (is_unchanged and self.known) or self.tbl.deferred then return self:wake() end
  self.is_resting, self.heard_ms = true, core.monotonic_ms()
end

local function is_unchanged(self, survey_ms)
  local tbl, known, now = self.tbl, self.known, core.monotonic_ms()
  if now - self.surveyed_ms < survey_ms then
    local ends, message, code = tbl.log.stable_ends(tbl.topic, #known.ends)
    return ends and table.concat(ends, " ") == table.concat(known.ends, " "), message, code
  end
  self.surveyed_ms = now
  local found, message, code = tbl.log.survey(tbl.topic, self.since_ms)
  return found and found.text == known.text, message, code
end

-- A table that does not update for most of delete.retention.ms rebuilds.
local function update_interval_ms(tbl, poll_ms)
  local config = tbl.log.changed_config(tbl.topic) or {}
  local retention_ms = tonumber(config["delete.retention.ms"]) or math.huge
  return math.min(UPDATE_POLLS * poll_ms, retention_ms / 4)
end

--- Returns the time between two checks of an idle topic, and between two updates.
---@param tbl table
---@param partitions integer
---@return integer poll_ms, number rest_ms
function Lookout.intervals_ms(tbl, partitions)
  local poll_ms = idle_polls.interval_ms(tbl.name, partitions)
  local rest_ms = update_interval_ms(tbl, poll_ms)
  return math.max(100, math.floor(math.min(poll_ms, rest_ms))), rest_ms
end

--- Yields until the table should be updated, or is no longer wanted.
---@return true?, string?, string?
function Lookout:rest()
  local tbl = self.tbl
  local poll_ms, rest_ms = Lookout.intervals_ms(tbl, #assert(self.known).ends)
  local until_ms = core.monotonic_ms() + rest_ms
  local function is_over(arm) return arm() or not self.is_wanted(tbl) end
  repeat
    tbl.verified_ms = math.huge
    if tbl.scheduler:await(is_over, poll_ms) then return true end
    local asked_ms = core.monotonic_ms()
    local is_same, message, code = is_unchanged(self, Lookout.survey_interval_ms(poll_ms))
    local now = core.monotonic_ms()
    if not is_same or Lookout.has_lapsed(now - self.heard_ms, poll_ms, now - self.began_ms) then
      self:wake()
      return is_same ~= nil or nil, message, code
    end
    self.heard_ms, tbl.current_ms = now, asked_ms
  until now >= until_ms
  return true
end

return Lookout
