-- Background work of state tables under a scheduler: finishing long updates, and following.
local Allowance = require "sediment.table.update.fetch_timeout"
local Lookout = require "sediment.table.update.idle_poller"
local Poller = require "sediment.scheduler.poller"
local Retry = require "sediment.scheduler.retry"
local core = require "sediment.core"
local offsets = require "sediment.table.rules.returned_offsets"
local transient = require "sediment.base.transient"
local turn = require "sediment.table.update.lock"

local scheduling = {}

local RECREATE_MS, CLUSTER_MS = 100, 100

local function is_open(state) return not (state.closed or state.life.closed) end

local function is_wanted(state) return is_open(state) and not state.scheduler:stopping() end

local function describe_failure(state, message)
  return ("cannot update the table %s: %s"):format(state.name, message)
end

local function finish(state)
  state.deferred = coroutine.running()
  local ok, result, message = true, true, nil
  if is_wanted(state) then ok, result, message = pcall(state.refresh, state, true) end
  state.deferred, state.is_lagging = false, false
  if not (ok and result) and is_wanted(state) then
    state.scheduler:log("sediment: " .. describe_failure(state, message or tostring(result)))
  end
end

--- Has the background complete an update. Meanwhile `deferred` is true, or the working coroutine.
---@param state table a shared table
---@return boolean is_deferred false if nothing can run in the background
function scheduling.defer(state)
  if state.deferred then return true end
  state.deferred = true
  if state.scheduler:spawn(finish, state) then return true end
  state.deferred = false
  return false
end

local function needs_new_handle(state, code)
  return code == "unknown_topic" and state.log.knows_topic_ids
end

-- An update would take as long again to report an outage. It must meet other failures itself.
local function after_lookout(state, done, message, code)
  if done or not transient.is_outage(code) then return 0 end
  if state.offline then state.offline:note_result(code) end
  return nil, message, code
end

local function await(state, lookout)
  if lookout and lookout.is_resting then return after_lookout(state, lookout:rest()) end
  local changes, message, code = state:wait(Poller.until_tick(1))
  if not (lookout and changes == 0 and is_wanted(state)) then return changes, message, code end
  return after_lookout(state, lookout:prepare())
end

-- A wait ends only for new records, so the table is also updated after each timeout.
local function poll(state, waits, lookout)
  local changes, message, code = 0, nil, nil ---@type integer?, string?, string?
  if waits then changes, message, code = await(state, lookout) end
  if not waits or changes == 0 and is_wanted(state) then changes, message, code = state:update() end
  local topic = needs_new_handle(state, code) and state.store:topic(state.name)
  if not topic then return changes, message, code end
  changes, message, code = state.switch_topic(state, topic)
  if not (changes and is_open(state)) then return nil, message, code end
  offsets.invalidate(state.returned)
  return state:update()
end

local function progress(state) return state.changes + (state.feed and state.feed.count or 0) end

-- Only one process fetches for a shared table, and the others wait for it without a limit.
local function new_allowance(state)
  if state.driver or not state.log.timeout_ms then return false end
  return Allowance.new(state.log.timeout_ms(state.store), function() return is_wanted(state) end)
end

-- Returns a function that polls once, and returns the time to pause for, if any.
local function new_round(state)
  local lookout = state.log.survey and Lookout.new(state, is_wanted)
  local allowance = is_open(state) and new_allowance(state)
  state.lookout, state.allowance = lookout or false, allowance
  return function(waits)
    local before = progress(state)
    if allowance then allowance:begin() end
    local ok, result, message, code = pcall(poll, state, waits, lookout)
    if allowance then allowance:conclude(ok and result ~= nil, code) end
    if lookout then lookout:conclude(ok and result == 0 and waits and is_wanted(state)) end
    if not ok then message = tostring(result) end
    if not is_open(state) or code == "closed" and not is_wanted(state) then return nil end
    if not message then
      state.retry:succeed()
      return result ~= 0 and 1 or nil
    end
    local pause_ms = state.retry:fail(describe_failure(state, message), code)
    if needs_new_handle(state, code) then return RECREATE_MS end
    return progress(state) == before and pause_ms or 1
  end
end

local lingering = setmetatable({}, { __mode = "k" }) -- tables of local stores

-- A host may run all steps in turn, and one that waits for a cluster then delays the others.
local function update_others_on_read()
  for state in pairs(lingering) do state.updates_on_read = true end
end

-- Requests outlive the ordinary background work of a host that is stopping. Whenever the host does
-- not poll for them, their reads update the table.
local function linger(state, round)
  local is_cheap, due_ms = not state.log.waits_on_network, 0
  local function step(is_last)
    local continues = not is_last and is_open(state)
    state.updates_on_read = is_cheap and not continues
    if continues and core.monotonic_ms() >= due_ms then
      if not is_cheap then update_others_on_read() end
      due_ms = math.max(round(false) or 0, is_cheap and 0 or CLUSTER_MS) + core.monotonic_ms()
    end
    return continues
  end
  state.updates_on_read, lingering[state] = is_cheap, is_cheap or nil
  local host = state.scheduler.host
  if not (host.linger and host.linger(step)) then state.updates_on_read = not state.offline end
end

local function pause(state, ms)
  if not is_wanted(state) then return end
  if ms <= 1 then return state.scheduler:sleep(ms) end
  state.scheduler:await(function(arm) return arm() or not is_wanted(state) end, ms)
end

-- A change is reported only once, so the background repeats a call that has failed transiently.
-- Any other caller gets the error.
local function with_retries(state, on_change)
  return function(...)
    while true do
      local since = transient.checkpoint()
      local ok, raised = pcall(on_change, ...)
      if ok then return end
      local update = turn.holder(state)
      if not (update and update.is_following and transient.is(raised, since)) then
        error(raised, 0)
      end
      pause(state, state.retry:fail(describe_failure(state, tostring(raised))))
      if not is_wanted(state) then error(raised, 0) end
    end
  end
end

local function follow(state)
  local round = new_round(state)
  state.follower = coroutine.running() or false
  while is_wanted(state) do
    local pause_ms = round(true)
    if pause_ms then pause(state, pause_ms) end
  end
  state.follower = false
  state.retry:clear()
  if is_open(state) then linger(state, round) end
end

--- Keeps a table current until it is closed.
---@param state table
---@return boolean started
function scheduling.follow(state)
  local function log(message) state.scheduler:log("sediment: " .. message) end
  state.retry = Retry.new("table", log, state.store)
  state.retry.recovery_message = "resumed following the table " .. state.name
  if state.on_change then state.on_change = with_retries(state, state.on_change) end
  if state.feed then state.feed.callback = with_retries(state, state.feed.callback) end
  return state.scheduler:spawn(follow, state)
end

--- Adds the state of a following table to the result of table:stats.
---@param state table
---@param stats table
---@return table stats
function scheduling.add_stats(state, stats)
  if not state.retry then return stats end
  stats.state = state.retry.message and "retrying" or "running"
  stats.error, stats.code = state.retry.message, state.retry.code
  return stats
end

return scheduling
