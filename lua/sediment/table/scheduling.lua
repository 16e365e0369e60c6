-- Background work of state tables under a scheduler: finishing long updates, and following.
local Allowance = require "sediment.table.allowance"
local Lookout = require "sediment.table.lookout"
local Poller = require "sediment.scheduler.poller"
local core = require "sediment.core"
local offsets = require "sediment.table.offsets"

local scheduling = {}

local RETRY_MS, RECREATE_MS, CLUSTER_MS = 1000, 100, 100

local function is_open(state) return not (state.closed or state.life.closed) end

local function is_wanted(state) return is_open(state) and not state.scheduler:stopping() end

local function log_failure(state, message)
  state.scheduler:log(("sediment: cannot update the table %s: %s"):format(state.name, message))
end

local function finish(state)
  state.deferred = coroutine.running()
  local ok, result, message = true, true, nil
  if is_wanted(state) then ok, result, message = pcall(state.refresh, state, true) end
  state.deferred, state.is_lagging = false, false
  if not (ok and result) and is_wanted(state) then
    log_failure(state, message or tostring(result))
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
  if done or code ~= "unavailable" and code ~= "timeout" then return 0 end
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
  local logged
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
    if message and message ~= logged then log_failure(state, message) end
    logged = message
    local is_missing = needs_new_handle(state, code)
    local is_stuck = message and progress(state) == before
    return result ~= 0 and (is_missing and RECREATE_MS or is_stuck and RETRY_MS or 1) or nil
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

local function follow(state)
  local round = new_round(state)
  while is_wanted(state) do
    local pause_ms = round(true)
    if pause_ms and is_wanted(state) then state.scheduler:sleep(pause_ms) end
  end
  if is_open(state) then linger(state, round) end
end

--- Keeps a table current until it is closed.
---@param state table
---@return boolean started
function scheduling.follow(state) return state.scheduler:spawn(follow, state) end

return scheduling
