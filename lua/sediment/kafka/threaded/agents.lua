-- The agents of a store on a cluster, and waiting for them. An agent is a thread that has a store of its own (sediment/api/agent.lua);
-- what waits for the cluster is asked of one. Where the phase can yield, other requests run meanwhile; where it may block, it blocks.
--
-- A question's time counts from when it is asked. An agent does not begin one that comes to its turn too late, or that nobody waits for any
-- more, as when the request was cut off; and who asks does not wait for much longer than that, whatever his agent is doing.
--
-- Questions that are short go to whichever agent has least to do; there are as many as have been needed at the same time, up to a limit. A
-- consumer waits for long, so each group has an agent of its own, and each consumer without a group.
local Stalls = require "sediment.kafka.threaded.stalls"
local closed = require "sediment.base.closed"
local core = require "sediment.kafka.core"
local mistakes = require "sediment.base.mistakes"
local transient = require "sediment.base.transient"

local Agents = {}
Agents.__index = Agents

local MOST = 4                            -- for what is short
local MOST_WITH_STALLED = 8               -- Each has its own connections and librdkafka threads.
local SLICE_MS = 200
local SLACK_MS = 300                      -- an agent that is at it answers in time, but for what librdkafka does in one piece
local LATE = "timed out; the request may have been applied, or may be applied later"
local CUT_OFF = "the store was closed; the request may have been applied"

-- `timeout_ms`: of a question that has no time of its own.
local function new(scheduler, path, options, timeout_ms)
  return setmetatable({
    scheduler = scheduler, path = path, options = options, timeout_ms = timeout_ms,
    common = {}, own = {},                -- agents for what is short; name -> { agent =, users = }
    starting = {},                        -- agent -> the ticket of its first task
    stalls = Stalls.new(),
    last_number = 0,                      -- of what agents keep for us
  }, Agents)
end

-- ------------------------------------------------------------------------------------------------------------------------------- asking

local function start(self)
  if self.is_stopped then return closed() end
  local agent, message, code = core.agent(package.path, package.cpath, self.scheduler.poller:open())
  local begun
  if agent then begun, message, code = core.ask(agent, nil, "begin", self.path, self.options) end
  if begun then self.starting[agent] = begun end
  return begun and agent, message, code
end

-- A thread cannot load Sediment without a free descriptor, or while another release is installed.
local function stop_if_not_loaded(self, agent)
  local ticket = self.starting[agent]
  if not ticket or core.load(agent) > 0 then return false end
  self.starting[agent] = nil
  local is_answered, has_loaded = pcall(core.answer, ticket) -- It raises an error after a fork.
  if has_loaded or not is_answered then return false end
  core.stop(agent, 0)
  return true
end

-- One that has nothing to do; else one more, while there may be; else the one with least. A stalled
-- one gets only the requests of its topic, unless there is no other.
local function least_busy(self, topic)
  for i = #self.common, 1, -1 do
    if stop_if_not_loaded(self, self.common[i]) then table.remove(self.common, i) end
  end
  local best, least, usable = self.common[1], math.huge, 0
  for _, agent in ipairs(self.common) do
    local stalled_on = self.stalls:topic_of(agent)
    if topic and stalled_on == topic then return agent end
    if not stalled_on then
      local load = core.load(agent)
      if load < least then best, least = agent, load end
      usable = usable + 1
    end
  end
  if least == 0 or usable >= MOST or #self.common >= MOST_WITH_STALLED then return best end
  local agent, message, code = start(self)
  if agent then self.common[#self.common + 1] = agent end
  return agent or best, message, code
end

-- The cause of a failure was recorded in the thread's own Lua state.
local function results(ok, ...)
  if not ok then error(..., 0) end
  local result, message, code, problem = ...
  if result == nil and code == "mistake" then
    mistakes.note(problem)
    error(message, 0)
  end
  if result == nil and transient.is_outage(code) then transient.note(message) end
  return ...
end

local Question = {}
Question.__index = Question

-- nil, message, code: it could not be asked.
local function question(self, agent, ms, ...)
  if self.is_stopped then return closed() end
  local ticket, message, code = core.ask(agent, ms, ...)
  if not ticket then return nil, message, code end
  return setmetatable({ agents = self, ticket = ticket, until_ms = core.monotonic_ms() + ms + SLACK_MS }, Question)
end

function Question:is_answered() return self.agents.is_stopped or core.answered(self.ticket) end

--- Waits until there is an answer, or its time is over; more than one may, and one of them take it. `ms`: another time, from now on.
function Question:wait(ms)
  local until_ms = ms and core.monotonic_ms() + ms or self.until_ms
  local scheduler = self.agents.scheduler
  local function is_over(arm)
    arm()
    return self:is_answered()
  end
  while not self:is_answered() do
    local left = until_ms - core.monotonic_ms()
    if left <= 0 then return end
    if scheduler:can_yield() then scheduler:await(is_over, left)
    else core.answered(self.ticket, math.min(left, SLICE_MS)) end
  end
end

--- Takes it: the task's results, or what it raised, as a text without a place; nil, message, code: there is none yet.
function Question:take()
  if self.agents.is_stopped then return nil, CUT_OFF, "closed" end
  if not self:is_answered() then return transient.fail(LATE, "timeout") end
  return results(core.answer(self.ticket))
end

local function ask_of(self, agent, ms, ...)
  local asked, message, code = question(self, agent, ms, ...)
  if not asked then return nil, message, code end
  asked:wait()
  return asked:take()
end

--- Asks any agent, and waits so long at most.
function Agents:ask_within(ms, task, ...)
  local agent, message, code = least_busy(self)
  if not agent then return nil, message, code end
  return ask_of(self, agent, ms, task, ...)
end

--- The same within the store's time.
function Agents:ask(task, ...) return self:ask_within(self.timeout_ms, task, ...) end

--- As `ask`, for a table's request about its topic.
function Agents:ask_for_table(task, topic, ...)
  local agent, message, code = least_busy(self, topic)
  if not agent then return nil, message, code end
  local request = self.stalls:add(agent, topic, self.timeout_ms + SLACK_MS)
  return self.stalls:finish(agent, request, ask_of(self, agent, self.timeout_ms, task, topic, ...))
end

--- Sends a request to any agent and returns it without waiting; or nil, message, code.
function Agents:begin(task, ...)
  local agent, message, code = least_busy(self)
  if not agent then return nil, message, code end
  return question(self, agent, self.timeout_ms, task, ...)
end

--- Gives a task to the agents that get no requests while the store is idle, and does not wait.
function Agents:tell_spare(task, ...)
  for i = 2, #self.common do core.ask(self.common[i], nil, task, ...) end
end

-- What one call of the program asks, one thing after the other: all of it within the store's time.
local Errand = {}
Errand.__index = Errand

function Agents:errand(ms) return setmetatable({ agents = self, until_ms = core.monotonic_ms() + (ms or self.timeout_ms) }, Errand) end

function Errand:left_ms() return math.max(0, self.until_ms - core.monotonic_ms()) end

function Errand:ask(task, ...) return self.agents:ask_within(self:left_ms(), task, ...) end

-- ---------------------------------------------------------------------------------------------------------------------- what is kept there

-- f() is called when what it returns is collected.
local function on_collection(f)
  local new_guard = rawget(_G, "newproxy")
  if not new_guard then return setmetatable({}, { __gc = f }) end
  local guard = new_guard(true)
  getmetatable(guard).__gc = f
  return guard
end

-- An agent of that name, made when it is missing, and how many things it keeps.
local function own_agent(self, name)
  local own = self.own[name]
  if own and not stop_if_not_loaded(self, own.agent) then return own end
  local agent, message, code = start(self)
  if not agent then return nil, message, code end
  self.own[name] = { agent = agent, users = 0 }
  return self.own[name]
end

--- Asks the agent of that name, which lasts as long as the store.
function Agents:ask_own(name, task, ...)
  local own, message, code = own_agent(self, name)
  if not own then return nil, message, code end
  return ask_of(self, own.agent, self.timeout_ms, task, ...)
end

-- Something that an agent keeps for us, until it is dropped. An agent of its own that keeps nothing any more ends.
local Kept = {}
Kept.__index = Kept

local function drop(self, place)
  if place.dropped then return end
  place.dropped = true
  pcall(core.ask, place.agent, nil, "drop", place.number)
  if not place.own then return end
  place.own.users = place.own.users - 1
  if place.own.users > 0 then return end
  if self.own[place.name] == place.own then self.own[place.name] = nil end
  self.starting[place.agent] = nil
  core.stop(place.agent, 0)
end

-- The finalizer's upvalues must be closed before the caller yields. nginx reuses the coroutine of an
-- aborted request without closing them, so they would then point into another request's stack.
local function new_guard_of(self, place) return on_collection(function() drop(self, place) end) end

local function new_place(self, name)
  local own, agent, message, code
  if name then own, message, code = own_agent(self, name)
  else agent, message, code = least_busy(self) end
  if not (own or agent) then return nil, message, code end
  if own then own.users = own.users + 1 end
  self.last_number = self.last_number + 1
  return { agent = agent or own.agent, own = own, name = name, number = self.last_number, dropped = false }
end

--- Has an agent open something by `task(number, ...)`, within so long, and keep it. `name`: of an agent of its own; nil: any.
function Agents:keep(ms, name, task, ...)
  local place, message, code = new_place(self, name)
  if not place then return nil, message, code end
  local guard = new_guard_of(self, place)
  local ok, opened
  ok, opened, message, code = pcall(ask_of, self, place.agent, ms, task, place.number, ...)
  if ok and opened then return setmetatable({ agents = self, place = place, guard = guard }, Kept) end
  drop(self, place)
  if not ok then error(opened, 0) end
  return nil, message, code
end

--- A question to it, for who waits himself; or nil, message, code.
function Kept:begin(ms, task, ...) return question(self.agents, self.place.agent, ms, task, self.place.number, ...) end

--- Asks for something to be done with it.
function Kept:ask(task, ...) return ask_of(self.agents, self.place.agent, self.agents.timeout_ms, task, self.place.number, ...) end

--- Has something done with it in any case, before any later question, and does not wait.
function Kept:tell(task, ...) core.ask(self.place.agent, nil, task, self.place.number, ...) end

function Kept:drop() drop(self.agents, self.place) end

--- Stops all of them; each has a moment for what it does.
function Agents:stop(ms)
  self.is_stopped = true
  for _, agent in ipairs(self.common) do core.stop(agent, ms) end
  for _, own in pairs(self.own) do core.stop(own.agent, ms) end
  self.common, self.own, self.starting = {}, {}, {}
end

return { new = new, LATE = LATE, CUT_OFF = CUT_OFF }
