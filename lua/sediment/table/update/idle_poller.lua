-- Waits for a table's next record. On a cluster, a topic without changes is *idle* after a second,
-- and is then polled with far less traffic than updates take. The table's background, `wait` and
-- watchers share one idle period and its requests.
--
-- An update asks about each partition, and downloads a batch to verify the log. A poll asks only
-- for the log ends, and now and then for a *survey*. While the answers stay the same without a gap,
-- the log is the one that the table has verified.
--
-- A waiter may be dropped at any yield, so nothing here needs to be undone when it leaves.
local core = require "sediment.core"
local failures = require "sediment.table.update.failures"
local idle_polls = require "sediment.topic.idle_polls"
local same_log = require "sediment.table.update.same_log"
local transient = require "sediment.base.transient"

local idle_poller = {}

local QUIET_MS, POLL_MIN_MS = 1000, 100
local POLLS_PER_SURVEY, POLLS_PER_UPDATE = 8, 40
local GAP_MS, PERIOD_MAX_MS = 2000, 3600 * 1000
local BESIDE_FOLLOWER_MS = 60000 -- The background updates the table, so other waiters need not.
local SLICE_MS = 100 -- Short sleeps let Ctrl-C through.
local PARTITIONS_MS = 500 -- A wait that blocks does not notice added partitions.

local must = failures.must

---@class sediment.table.survey
---@field partitions integer
---@field topic_id string|false
---@field text string all that it has found

--- The times are by the monotonic clock.
---@class sediment.table.idle_period
---@field offsets string that the waiters wait at
---@field began_ms number since when they do
---@field survey? sediment.table.survey from before the update that verified the log
---@field since_ms? integer wall-clock time of that survey
---@field surveyed_ms? number
---@field polled_ms? number when a waiter last began a poll
---@field confirmed_ms? number when the topic was last found unchanged
---@field has_compared? boolean whether a poll has asked for the log ends

---@class sediment.table.waiter
---@field tbl table
---@field list table a topic, a partition and an offset for each place; may have `is_cancelled`
---@field owner { closed: boolean }
---@field period? sediment.table.idle_period

--- Returns the table to ordinary waits and updates, which verify the log each second.
---@param tbl table
function idle_poller.reset(tbl)
  local period = tbl.idle ---@type sediment.table.idle_period|false
  if not period then return end
  local may_have_sleepers = period.survey ~= nil
  tbl.idle, tbl.verified_ms = false, math.min(tbl.verified_ms, core.monotonic_ms())
  if may_have_sleepers and tbl.scheduler:can_yield() then tbl.scheduler:notify() end
end

local function end_period(waiter)
  if waiter.tbl.idle == waiter.period then idle_poller.reset(waiter.tbl) end
end

local function is_closed(waiter)
  if waiter.owner.closed or waiter.tbl.life.closed then return true end
  return waiter.list.is_cancelled ~= nil and waiter.list.is_cancelled()
end

-- Takes the results of a request or a wait.
local function resume(waiter, result, message, code)
  if is_closed(waiter) then failures.fail("closed", "the table was closed during the wait") end
  return must(result, message, code)
end

local function wait_any(waiter, ms)
  return resume(waiter, waiter.tbl.log.wait_any(waiter.list, ms, waiter.owner))
end

-- Returns the time between two polls, and between two updates. A table that does not update for
-- most of delete.retention.ms rebuilds.
local function intervals_ms(tbl, partitions)
  local config = tbl.log.changed_config(tbl.topic) or {}
  local retention_ms = tonumber(config["delete.retention.ms"]) or math.huge
  local poll_ms = idle_polls.interval_ms(tbl.name, partitions)
  local update_ms = math.min(POLLS_PER_UPDATE * poll_ms, retention_ms / 4)
  return math.max(POLL_MIN_MS, math.floor(math.min(poll_ms, update_ms))), update_ms
end

-- ---- polling ----

-- Returns whether the topic is already another than the table's.
local function take_first_survey(waiter)
  local tbl, period, since_ms = waiter.tbl, waiter.period, core.wall_ms()
  local survey = resume(waiter, tbl.log.survey(tbl.topic, since_ms))
  if period.survey then return false end -- Another waiter was first.
  local now = core.monotonic_ms()
  period.survey, period.since_ms = survey, since_ms
  period.surveyed_ms, period.polled_ms, period.confirmed_ms = now, now, now
  same_log.demand(tbl)
  return same_log.is_other_id(tbl.log_id, survey.topic_id)
end

local function has_same_survey(waiter)
  local tbl, period = waiter.tbl, waiter.period
  period.surveyed_ms = core.monotonic_ms()
  local survey = resume(waiter, tbl.log.survey(tbl.topic, period.since_ms))
  if survey.text == period.survey.text then return true end
  same_log.demand(tbl)
  return false
end

local function has_same_ends(waiter)
  local tbl, list = waiter.tbl, waiter.list
  for i, log_end in ipairs(resume(waiter, tbl.log.ends(tbl.topic, math.floor(#list / 3)))) do
    if log_end ~= list[3 * i] then return false end
  end
  waiter.period.has_compared = true
  return true
end

local function is_unchanged(waiter, poll_ms)
  local period = waiter.period
  local is_survey_due = period.polled_ms - period.surveyed_ms >= POLLS_PER_SURVEY * poll_ms
  if not is_survey_due then return has_same_ends(waiter) end
  -- A survey covers the ends too, but the first one may have been later than the list.
  if not has_same_survey(waiter) then return false end
  return period.has_compared or has_same_ends(waiter)
end

-- Whether unchanged answers no longer show that the log is the verified one.
local function needs_verification(tbl, period, poll_ms)
  local now, known_ms = core.monotonic_ms(), period.confirmed_ms
  if tbl.verified_ms <= now then known_ms = math.max(known_ms, tbl.verified_ms - poll_ms) end
  return now - known_ms > poll_ms + GAP_MS or now - period.began_ms > PERIOD_MAX_MS
end

local function is_background(tbl) return tbl.follower and tbl.follower == coroutine.running() end

-- Returns "changed", "unverified" or "same".
local function poll(waiter, poll_ms)
  local tbl, period, polled_ms = waiter.tbl, waiter.period, core.monotonic_ms()
  period.polled_ms = polled_ms
  if not is_unchanged(waiter, poll_ms) then return "changed" end
  if tbl.idle ~= period or needs_verification(tbl, period, poll_ms) then return "unverified" end
  period.confirmed_ms = core.monotonic_ms()
  if tbl.verified_ms == -math.huge then return "same" end -- A verification has been demanded.
  -- This poll stands in for one until the next. The background ends its period when it stops.
  local until_ms = period.confirmed_ms + poll_ms
  if is_background(tbl) then until_ms = math.huge end
  tbl.verified_ms, tbl.current_ms = math.max(tbl.verified_ms, until_ms), polled_ms
  return "same"
end

-- Returns false if it has ended early.
local function sleep(waiter, until_ms)
  local tbl = waiter.tbl
  local function is_over()
    if tbl.idle ~= waiter.period then return true end
    return is_closed(waiter) or tbl.scheduler:stopping()
  end
  if tbl.scheduler:can_yield() then
    return not tbl.scheduler:await(function(arm)
      arm()
      return is_over()
    end, math.max(1, math.ceil(until_ms - core.monotonic_ms())))
  end
  while not is_over() do
    local left_ms = until_ms - core.monotonic_ms()
    if left_ms <= 0 then return true end
    core.sleep_ms(math.ceil(math.min(left_ms, SLICE_MS)))
  end
  return false
end

-- Returns whether the topic has changed. It returns false when an update is due.
local function poll_until(waiter, timeout_ms)
  local tbl, period = waiter.tbl, waiter.period
  local poll_ms, update_ms = intervals_ms(tbl, period.survey.partitions)
  if tbl.follower and not is_background(tbl) then
    update_ms = math.max(update_ms, BESIDE_FOLLOWER_MS)
  end
  local until_ms = core.monotonic_ms() + math.min(timeout_ms, update_ms)
  local is_due = true -- Even the shortest wait must see a record that is already there.
  while true do
    local result = "same"
    if is_due then result = poll(waiter, poll_ms) end
    if result ~= "same" then
      end_period(waiter)
      return result == "changed"
    end
    if core.monotonic_ms() >= until_ms then return false end
    if not sleep(waiter, math.min(period.polled_ms + poll_ms, until_ms)) then return false end
    is_due = core.monotonic_ms() >= period.polled_ms + poll_ms
  end
end

-- The caller's next request would take as long again to report an outage. It must meet other
-- failures itself.
local function with_requests(waiter, f, ...)
  local came, message, code = failures.catch(f, waiter, ...)
  if came ~= nil or is_closed(waiter) then return resume(waiter, came) end
  end_period(waiter)
  if not transient.is_outage(code) then return false end
  if waiter.tbl.offline then waiter.tbl.offline:note_result(code) end
  failures.fail(code, message)
end

-- ---- waiting ----

local function period_at(tbl, list)
  local words = {}
  for i = 3, #list, 3 do words[#words + 1] = ("%.0f"):format(list[i]) end
  local offsets = table.concat(words, " ")
  if tbl.idle and tbl.idle.offsets == offsets then return tbl.idle end
  idle_poller.reset(tbl)
  tbl.idle = { offsets = offsets, began_ms = core.monotonic_ms() }
  return tbl.idle
end

local function await_cluster(waiter, timeout_ms, busy_ms)
  local period = period_at(waiter.tbl, waiter.list)
  waiter.period = period
  if period.survey then return with_requests(waiter, poll_until, timeout_ms) end
  local came = wait_any(waiter, math.min(busy_ms, QUIET_MS))
  if came or core.monotonic_ms() - period.began_ms < QUIET_MS then return came end
  return with_requests(waiter, take_first_survey)
end

--- As `log.wait_any`, but it may return false early. The caller then updates or waits again. It
--- raises `closed` if the store or the owner is closed meanwhile, or the list is cancelled.
---@param tbl table
---@param list table has every partition
---@param timeout_ms number
---@param busy_ms number the limit instead, unless the topic is idle
---@param owner { closed: boolean }
---@return boolean|"over" came "over" if the scheduler is stopping
function idle_poller.await(tbl, list, timeout_ms, busy_ms, owner)
  local waiter = { tbl = tbl, list = list, owner = owner }
  local can_idle = tbl.log.survey and list[1]
  if not can_idle or timeout_ms == 0 then return wait_any(waiter, busy_ms) end
  local came = await_cluster(waiter, timeout_ms, busy_ms)
  if not came and tbl.scheduler:stopping() then return "over" end
  return came
end

-- Returns a test for added partitions and for keys that were removed without tombstones.
local function change_test(tbl, count)
  local topic, key_removals = tbl.topic, tbl.log.key_removals
  local removals = key_removals(topic)
  return function() return topic:partitions() ~= count or key_removals(topic) ~= removals end
end

--- The same for a record that the table has not read.
---@param tbl table
---@param deadline number by the monotonic clock
---@param count? integer of partitions, if the topic need not be asked
---@return boolean|"over" came
function idle_poller.await_unread(tbl, deadline, count)
  local list, left = {}, math.max(0, deadline - core.monotonic_ms())
  if not count then count = tbl.topic:partitions() end
  if not count then count = 0 end -- After a short wait, the caller's update reports that failure.
  for p = 0, count - 1 do
    list[3 * p + 1], list[3 * p + 2] = tbl.topic, p
    list[3 * p + 3] = tbl.ends[p] or tbl.positions[p] or 0
  end
  if tbl.log.key_removals and count > 0 then list.has_changed = change_test(tbl, count) end
  local notices_partitions = tbl.scheduler:can_yield() and list[1]
  local busy_ms = left
  if not notices_partitions then busy_ms = math.min(left, PARTITIONS_MS) end
  return idle_poller.await(tbl, list, left, busy_ms, tbl)
end

--- Whether polls can take the place of updates.
---@param tbl table
---@return boolean
function idle_poller.is_idle(tbl)
  if not (tbl.idle and tbl.idle.survey) then return false end
  return tbl.verified_ms > -math.huge
end

--- Call after an update of the background that has found no change. The time that it took is then
--- no gap between two polls.
---@param tbl table
function idle_poller.confirm(tbl)
  if idle_poller.is_idle(tbl) then tbl.idle.confirmed_ms = core.monotonic_ms() end
end

return idle_poller
