-- Lets `wait` and watchers sleep on an idle topic of a cluster with as little traffic as a
-- following table has (lookout.lua). All waiters of a table share one vigil and its requests.
--
-- A waiter may be dropped at any yield, so nothing here needs to be undone when it leaves.
local Lookout = require "sediment.table.update.idle_poller"
local core = require "sediment.core"
local transient = require "sediment.base.transient"

local vigil = {}

-- Until then a wait checks at the ordinary rate.
local QUIET_MS = 1000
local SLICE_MS, FOLLOWER_MS = 100, 60000

---@class sediment.table.vigil
---@field key string the offsets that the waiters wait at
---@field began_ms number since when they do; all times are by the monotonic clock
---@field known? sediment.table.survey from before the update that verified the topic
---@field since_ms? integer wall-clock time of that survey
---@field surveyed_ms? number
---@field heard_ms? number when the topic was last found unchanged
---@field asked_ms? number when a waiter last began a check
---@field has_compared? boolean whether a check has asked for the log ends

local function is_interrupted(tbl, list, owner)
  return owner.closed or tbl.life.closed or tbl.scheduler:stopping()
    or list.is_cancelled ~= nil and list.is_cancelled()
end

-- Returns whether it has ended early.
local function pause(tbl, ms, is_over)
  local scheduler = tbl.scheduler
  if scheduler:can_yield() then
    return scheduler:await(function(arm)
      arm()
      return is_over()
    end, math.ceil(ms))
  end
  local until_ms = core.monotonic_ms() + ms
  while ms > 0 and not is_over() do -- Short steps let Ctrl-C through.
    core.sleep_ms(math.ceil(math.min(ms, SLICE_MS)))
    ms = until_ms - core.monotonic_ms()
  end
  return ms > 0
end

local function finish(self, tbl)
  if tbl.vigil ~= self then return end
  tbl.vigil, tbl.verified_ms = false, math.min(tbl.verified_ms, core.monotonic_ms())
  if tbl.scheduler:can_yield() then tbl.scheduler:notify() end
end

-- The caller's next request would take as long again to report an outage. It must meet other
-- failures itself.
local function fail(self, tbl, message, code)
  finish(self, tbl)
  if not transient.is_outage(code) then return false end
  if tbl.offline then tbl.offline:note_result(code) end
  return nil, message, code
end

local function prepare(self, tbl)
  local since_ms = core.wall_ms()
  local known, message, code = tbl.log.survey(tbl.topic, since_ms)
  if not known then return fail(self, tbl, message, code) end
  if not self.known then
    local now = core.monotonic_ms()
    self.known, self.since_ms, tbl.verified_ms = known, since_ms, -math.huge
    self.surveyed_ms, self.heard_ms, self.asked_ms = now, now, now
  end
  return false
end

-- Returns whether the topic is still as it was, or nil, message, code.
local function survey(self, tbl)
  self.surveyed_ms = core.monotonic_ms()
  local found, message, code = tbl.log.survey(tbl.topic, self.since_ms)
  if found and found.text ~= self.known.text then tbl.verified_ms = -math.huge end
  return found and found.text == self.known.text, message, code
end

-- Returns whether the log ends are those in the list, or a failure.
local function compare_ends(tbl, list)
  local ends, message, code = tbl.log.ends(tbl.topic, math.floor(#list / 3))
  if not ends then return nil, message, code end
  for i, log_end in ipairs(ends) do
    if log_end ~= list[3 * i] then return false end
  end
  return true
end

-- Returns "same", or else the results of the wait.
local function check(self, tbl, list, poll_ms)
  local asked_ms = core.monotonic_ms()
  self.asked_ms = asked_ms
  local is_same = true ---@type boolean?
  local is_survey = asked_ms - self.surveyed_ms >= Lookout.survey_interval_ms(poll_ms)
  if is_survey then
    local message, code
    is_same, message, code = survey(self, tbl)
    if is_same == nil then return fail(self, tbl, message, code) end
  end
  -- A survey covers the ends too, but the first one may have been later than the list.
  if not (is_survey and is_same and self.has_compared) then
    local are_same, message, code = compare_ends(tbl, list)
    if are_same == nil then return fail(self, tbl, message, code) end
    is_same, self.has_compared = is_same and are_same, true
  end
  local now = core.monotonic_ms()
  local gap_ms = now - math.max(self.heard_ms, tbl.verified_ms - poll_ms)
  if not is_same or Lookout.has_lapsed(gap_ms, poll_ms, now - self.began_ms) then
    finish(self, tbl)
    return not is_same
  end
  self.heard_ms = now
  -- This check stands in for a verification until the next one, unless one has been demanded.
  if tbl.verified_ms > -math.huge and tbl.vigil == self then
    tbl.verified_ms, tbl.current_ms = now + poll_ms, asked_ms
  end
  return "same"
end

local function rest(self, tbl, list, timeout_ms, owner)
  local poll_ms, rest_ms = Lookout.intervals_ms(tbl, #self.known.ends)
  local until_ms = core.monotonic_ms() + math.min(timeout_ms, rest_ms)
  local function is_over() return tbl.vigil ~= self or is_interrupted(tbl, list, owner) end
  local is_due = true -- Even the shortest wait must see a record that is already there.
  while true do
    if is_due then
      local result, message, code = check(self, tbl, list, poll_ms)
      if result ~= "same" then return result, message, code end
    end
    local now = core.monotonic_ms()
    if now >= until_ms then return false end
    local ms = math.max(1, math.min(self.asked_ms + poll_ms, until_ms) - now)
    if pause(tbl, ms, is_over) then return false end
    is_due = core.monotonic_ms() >= self.asked_ms + poll_ms
  end
end

-- The background checks already, and wakes up for every change.
local function rely_on(lookout, tbl, list, timeout_ms, owner)
  local came, message, code = tbl.log.wait_any(list, 0, owner)
  if came ~= false then return came, message, code end
  local wakes = lookout.wakes
  local _, rest_ms = Lookout.intervals_ms(tbl, math.floor(#list / 3))
  pause(tbl, math.min(timeout_ms, math.max(FOLLOWER_MS, rest_ms)), function()
    return not lookout.is_resting or lookout.wakes ~= wakes or is_interrupted(tbl, list, owner)
  end)
  return false
end

local function vigil_for(tbl, list)
  local offsets = {}
  for i = 3, #list, 3 do offsets[#offsets + 1] = ("%.0f"):format(list[i]) end
  local key = table.concat(offsets, " ")
  if tbl.vigil and tbl.vigil.key ~= key then finish(tbl.vigil, tbl) end
  tbl.vigil = tbl.vigil or { key = key, began_ms = core.monotonic_ms() }
  return tbl.vigil
end

local function await(tbl, list, timeout_ms, busy_ms, owner)
  local lookout = tbl.lookout
  if lookout and lookout.is_resting and tbl.scheduler:can_yield() then
    return rely_on(lookout, tbl, list, timeout_ms, owner)
  end
  if lookout then return tbl.log.wait_any(list, busy_ms, owner) end
  local self = vigil_for(tbl, list)
  if self.known then return rest(self, tbl, list, timeout_ms, owner) end
  local came, message, code = tbl.log.wait_any(list, math.min(busy_ms, QUIET_MS), owner)
  if came ~= false or core.monotonic_ms() - self.began_ms < QUIET_MS then
    return came, message, code
  end
  return prepare(self, tbl)
end

--- As `log.wait_any`, but it may return false early. The caller then updates or waits again.
---@param tbl table
---@param list table has every partition, and may have a function `is_cancelled`
---@param timeout_ms number
---@param busy_ms number the limit instead, unless the topic is idle
---@param owner { closed: boolean }
---@return boolean|"over"|nil came, string?, string?
function vigil.await(tbl, list, timeout_ms, busy_ms, owner)
  if not (tbl.log.survey and list[1]) or timeout_ms == 0 then
    return tbl.log.wait_any(list, busy_ms, owner)
  end
  local came, message, code = await(tbl, list, timeout_ms, busy_ms, owner)
  if came == false and tbl.scheduler:stopping() then return "over" end
  return came --[[@as boolean|"over"|nil]], message, code
end

return vigil
