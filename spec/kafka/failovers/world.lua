-- One history's topics and participants. No participant is ever restarted.
local Process = require "kafka.failovers.process"
local cluster = require "kafka.failovers.cluster"
local disk = require "disk"
local participants = require "kafka.failovers.participants"
local patient = require "kafka.patient"
local real = require "kafka.real"
local scripts = require "scripts"
local system = require "system"

local World = {}
World.__index = World

-- It allows for several calls that use all of timeout_ms, and for a group session that expires.
local DEADLINE_SECONDS = tonumber(os.getenv "DEADLINE_SECONDS" or "") or 180
local CLEANUP_POLICIES = {
  events = "delete", settings = "compact", rates = "compact",
  totals = "compact", open = "compact", closed = "delete",
}
local TERMINATED = 143

function World.new()
  local self = setmetatable({
    directory = scripts.directory(), store = real.open(), began = system.monotime(),
    topics = {}, members = {}, processes = {}, history = {}, serial = 0, failures = 0,
  }, World)
  for role in pairs(CLEANUP_POLICIES) do self.topics[role] = real.fresh(role) end
  return self
end

function World:note(format, ...)
  local line = ("%5.0f s  "):format(system.monotime() - self.began) .. format:format(...)
  self.history[#self.history + 1] = line
  if os.getenv "HISTORY" then disk.write(os.getenv "HISTORY", self:report()) end
end

--- Creates the history's topic for a role, or another one like it, and returns its name.
function World:create(role, name)
  name = name or self.topics[role]
  patient(self.store.topic, self.store, name, {
    cleanup_policy = CLEANUP_POLICIES[role], partitions = 3, replication = cluster.NODES,
    ["min.insync.replicas"] = 2,
  })
  return name
end

--- Writes values that the topic has never had, and a different number of them each time.
function World:load_rates()
  local lines = {}
  for i = 1, 10 + self.serial do lines[i] = ("r%d:%d\n"):format(i + self.serial, self.serial) end
  disk.write(self.directory .. "/rates", table.concat(lines))
  cluster.write(self.topics.rates, self.directory .. "/rates")
end

local function remove(self, name)
  for i, member in ipairs(self.members) do
    if member.name == name then return table.remove(self.members, i) end
  end
end

--- Sends SIGKILL to a participant, which then has no rule to satisfy.
function World:kill(member)
  remove(self, member.name)
  member.process:signal "KILL"
end

-- The history continues without a participant that has failed, to show the faults of the others.
local function fail(self, member, problem)
  self:note("FAILED %s: %s", member.name, problem)
  self.failures = self.failures + 1
  member.has_failed = true
  self:kill(member)
  assert(not member.is_writer, "the history cannot continue without its writers")
end

-- `look` returns a function that returns a member's problem, and may return a measure of progress.
-- Waits until no running member has a problem. Progress restarts the deadline, because each commit
-- of the window job can take half a minute on an overloaded machine.
local function await(self, members, look)
  local deadline = system.monotime() + DEADLINE_SECONDS
  local problems, last_progress
  repeat
    if problems then system.sleep(0.5) end
    problems = {}
    local problem_of, progress = look()
    if progress ~= last_progress then deadline = system.monotime() + DEADLINE_SECONDS end
    last_progress = progress
    local may_pass = false
    for _, member in ipairs(members) do
      local status = member.process:status()
      problems[member] = problem_of(member, status)
      may_pass = may_pass or problems[member] and not status
    end
  until not may_pass or system.monotime() > deadline
  for member, problem in pairs(problems) do fail(self, member, problem) end
end

--- Sets the phase of the Lua programs; see programs/program.lua.
function World:enter(phase)
  self.serial = self.serial + 1
  self.phase = phase .. " " .. self.serial
  disk.write(self.directory .. "/phase.new", self.phase)
  assert(os.rename(self.directory .. "/phase.new", self.directory .. "/phase"))
end

local function problem_with_phase(self, member, status)
  if status then return "exited with status " .. status end
  if member.is_program and member.process:read "phase" ~= self.phase then return "is stuck" end
end

--- Waits until each Lua program has completed a step in the current phase.
function World:await_phase()
  await(self, self.members, function()
    return function(member, status) return problem_with_phase(self, member, status) end
  end)
end

--- Waits until `condition` holds. Otherwise the participant has failed with that problem.
function World:expect(member, problem, condition)
  if member.has_failed then return end
  await(self, { member }, function()
    return function(_, status)
      if status then return "exited with status " .. status end
      if not condition() then return problem end
    end
  end)
end

--- Starts a participant, and returns it.
function World:add(member)
  member.process = Process.start(self.directory, member.name, member.command)
  table.insert(self.members, member)
  table.insert(self.processes, member.process)
  return member
end

--- A name for a participant that a disturbance adds, which may happen several times.
function World:fresh_name(prefix) return prefix .. "-" .. #self.processes + 1 end

function World:start(r)
  for role in pairs(CLEANUP_POLICIES) do self:create(role) end
  cluster.heal()
  self:load_rates()
  self:enter "idle"
  local nearest = r:int(1, cluster.NODES)
  self:note("kv-follower fetches from node %d", nearest)
  for i, member in ipairs(participants.permanent(self.topics, "rack-" .. nearest)) do
    self:add(member)
    -- The first one creates the mirrors' sources.
    if i == 1 then self:await_phase() end
  end
  self:await_phase()
end

--- Lets the writers add a few records and pause. Every participant must then satisfy its rule.
function World:verify()
  self:enter "check"
  await(self, self.members, function()
    -- A writer that has paused before kcat reads has no later records.
    local problems, logs = {}, {}
    for _, member in ipairs(self.members) do
      problems[member] = problem_with_phase(self, member, member.process:status())
    end
    for _, role in ipairs { "events", "settings", "rates", "totals", "closed" } do
      logs[role] = cluster.read(self.topics[role])
    end
    self.events = #logs.events
    local function problem_of(member, status)
      if status then return "exited with status " .. status end
      if problems[member] or not member.rule then return problems[member] end
      return select(2, pcall(member.rule, self, member.process, logs))
    end
    return problem_of, #logs.events + #logs.totals + #logs.closed
  end)
  for _, member in ipairs(self.members) do
    assert(not member.rule or member.process:has_chosen_librdkafka(), "wrong librdkafka loaded")
  end
  self:note("verified %d participants at %d events", #self.members, self.events)
end

-- Sends SIGTERM to commands. Lua has no signal handlers, so programs are told to close their store.
local function terminate(self, members, may_fail)
  for _, member in ipairs(members) do
    assert(not member.process:status(), member.name .. " has exited by itself")
    disk.write(member.process.path .. ".stop", "")
    if not member.is_program then member.process:signal "TERM" end
  end
  await(self, members, function()
    return function(member, status)
      if not status then return "does not terminate" end
      if status == (member.is_program and 0 or TERMINATED) then return end
      -- A command reports a last commit that has failed.
      if status == 1 and may_fail and not member.is_program then return end
      return "exited with status " .. status
    end
  end)
end

--- Terminates the named participants while the cluster is disturbed.
function World:terminate(names)
  local chosen = {}
  for _, name in ipairs(names) do chosen[#chosen + 1] = remove(self, name) end
  self:note("terminate %s", table.concat(names, ", "))
  terminate(self, chosen, true)
  self:note "they have ended"
end

--- Terminates a participant while the cluster is healthy, unless it has failed.
function World:dismiss(member) terminate(self, { remove(self, member.name) }) end

function World:terminate_all()
  self:note "terminate the others"
  terminate(self, self.members)
  self:note "they have ended"
end

--- How often a participant has logged that it begins to retry.
function World:count_retries(name)
  return select(2, disk.read(("%s/%s.log"):format(self.directory, name)):gsub("; retrying\n", ""))
end

--- The history, and the end of each participant's log.
function World:report()
  local lines = { table.concat(self.history, "\n") }
  for _, process in ipairs(self.processes) do
    local path, progress = scripts.quote(process.path .. ".log"), "' MB/s, lag '"
    local log = scripts.shell(("grep -v %s %s | tail -n 15"):format(progress, path))
      .. scripts.shell(("grep %s %s | tail -n 2"):format(progress, path))
    if log ~= "" then lines[#lines + 1] = ("-- %s\n%s"):format(process.name, log) end
  end
  return table.concat(lines, "\n")
end

function World:close()
  for _, process in ipairs(self.processes) do process:close() end
  scripts.remove(self.directory)
  cluster.heal()
end

return World
