-- State tables whose work lets other requests run in between.
--
-- An update gives way after a piece of work, in front of a record: there a table may be read by others, and a second update is refused
-- (table/memory/turn.lua). Here the second one waits for the first. What would block for long, a snapshot, is left to the phases in which
-- nobody waits for the worker.
local check = require "sediment.base.check"
local class = require "sediment.table.class"
local handle = require "resty.sediment.handle"
local pacer = require "sediment.scheduler.pace"
local phase = require "resty.sediment.phase"
local poller = require "sediment.scheduler.poller"
local scheduler = require "sediment.table.scheduling"
local state_table = require "sediment.table"
local topic_handle = require "resty.sediment.topic"
local turn = require "sediment.table.memory.turn"

local STEP = 0.001                        -- seconds

-- Whether an update that is under way is the caller's own.
local function is_inside(self)
  local job = turn.holder(self)
  return job ~= nil and job.thread == coroutine.running()
end

-- A method that, while another request's update is under way, waits where it can; elsewhere, and inside a callback of its own, it answers
-- `busy` as the plain one does.
local function wrap(method)
  return function(self, ...)
    while true do
      local changes, message, code = method(self, ...)
      if code ~= "busy" or not phase.can_yield() or is_inside(self) then return changes, message, code end
      ngx.sleep(STEP)
    end
  end
end

-- -------------------------------------------------------------------------------------------------------------- waiting for records

-- In all partitions together, for one number is what a poller waits for.
local function records_in(topic)
  local n = topic:partitions()
  if not n then return nil end
  local sum = 0
  for p = 0, n - 1 do
    local log_end = topic:latest(p)
    if not log_end then return nil end
    sum = sum + log_end
  end
  return sum
end

local function seen_by(state)
  local sum, list = 0, class.awaited(state)
  for i = 3, #list, 3 do sum = sum + list[i] end
  return sum
end

-- table:wait, yielding; `look` is the method that does not wait; poller_of() returns the poller. An exiting worker does not wait.
local function waits(plain_wait, look, poller_of)
  local function wait_yielding(self, timeout_ms)
    local left = timeout_ms and timeout_ms / 1000 or math.huge
    while true do
      local changes, message, code = look(self, 0)
      if changes ~= 0 or left <= 0 or ngx.worker.exiting() then return changes, message, code end
      left = poller_of():wait(seen_by(self), left)
    end
  end

  return function(self, timeout_ms)
    check.timeout("wait", 1, timeout_ms, 2)
    if timeout_ms == 0 then return look(self, 0) end
    if phase.to_wait("wait", 2) == "block" then return plain_wait(self, timeout_ms) end
    return wait_yielding(self, timeout_ms)
  end
end

-- ------------------------------------------------------------------------------------------------------------------------- snapshots

local function snapshot(plain)
  return function(self)
    phase.to_work("snapshot", 2)
    return plain(self)
  end
end

-- A snapshot that cannot be written now is not: the next start reads a longer tail.
local function close(plain)
  return function(self)
    if not phase.can_block() then self.snapshot_name = false end
    return plain(self)
  end
end

-- None is written in the midst of an update.
local function without_haste(options)
  if type(options) ~= "table" or not options.snapshot then return options end
  phase.to_work("table{snapshot=}", 5)
  local every = options.snapshot_every
  if every ~= nil and not (type(every) == "number" and every >= 1) then return options end       -- which is told
  return handle.copy_with(options, "snapshot_every", math.huge)
end

-- A state table in nginx: put and delete append through `writer`, which yields where it waits, and read on as update does.
local function in_nginx(state, writer, options, poller_of)
  if options and options.follow then scheduler.follow(state) end
  if options and options.shared then      -- Its updates can overlap, and its scheduler yields.
    state.writer = writer
    return rawset(state, "wait", waits(state.wait, state.wait, poller_of))
  end
  state.writer, state.read_on, state.is_inside = writer, wrap(state.read_on), is_inside
  for method, with in pairs {
    update = wrap(state.update), wait = waits(state.wait, wrap(state.wait), poller_of),
    snapshot = snapshot(state.snapshot), close = close(state.close),
  } do rawset(state, method, with) end
  return state
end

local function host(options)
  return { pace = pacer.new(type(options) == "table" and (options.follow or options.at)), scheduler = scheduler }
end

-- store:table(name, options) of the plain store. `store_handle` is the store's.
local function open(store_handle, store, name, options)
  local state, message, code = state_table.open_paced(host(options), store, name, without_haste(options))
  if not state then return nil, message, code end
  return in_nginx(state, topic_handle.new(store_handle, name, nil, state.topic), options, function()
    local topic = state.topic
    return poller.of_log(store_handle, name, nil, function() return not ngx.worker.exiting() and records_in(topic) end)
  end)
end

-- A method that waits for the network, whatever it is given.
local function guarded(state, name)
  local method = state[name]
  rawset(state, name, function(self, ...)
    phase.to_wait(name, 2)
    return method(self, ...)
  end)
end

--- The same over a log that is read by other functions and watched by the poller that poller_of() returns. The options are checked.
local function over(log, store, name, options, poller_of)
  local state, message, code = state_table.open_over(log, host(options), store, name, options)
  if not state then return nil, message, code end
  in_nginx(state, state.topic, options, poller_of)
  for _, method in ipairs { "update", "wait" } do guarded(state, method) end
  return state
end

return { open = open, over = over }
