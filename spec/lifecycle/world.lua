-- The state of one history: a directory, the processes that use its store, and the model.
local Process = require "lifecycle.process"
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local lfs = require "lfs"
local model = require "lifecycle.model"
local script = require "lifecycle.script"
local system = require "system"
local wire = require "lifecycle.wire"

local World = {}
World.__index = World

local quote = Process.quote
local SPEC = lfs.currentdir() .. "/spec"

local function environment(tree)
  local paths = { tree .. "/lua/?.lua", tree .. "/lua/?/init.lua", SPEC .. "/?.lua",
    SPEC .. "/support/?.lua", ";" }
  return ("LUA_PATH=%s LUA_CPATH=%s "):format(quote(table.concat(paths, ";")),
    quote(("%s/build/%s/?.so;;"):format(tree, jit and "luajit" or _VERSION:match "5%.%d")))
end

function World.system_time() return math.floor(system.gettime() * 1000) end

--- Options: `tree` is the checkout to test, `counts` collects statistics, and `patience` is how
--- many seconds a process may sleep in one call.
function World.new(options)
  local pipe = assert(io.popen "mktemp -d")
  local directory = assert(pipe:read "*l")
  pipe:close()
  -- The simulated clock steps by whole hours, so its order with the system clock is repeatable.
  local epoch = World.system_time() - 45 * 60000
  return setmetatable({
    directory = directory, tree = options.tree or lfs.currentdir(), counts = options.counts or {},
    patience = options.patience or 5, workers = {}, processes = {}, serial = 0,
    epoch = epoch, now = epoch, restores = 0,
    stored = { topics = {} }, -- What the store holds, and a backup therefore restores.
    performed = {}, -- The last step of each operation and topic that `heal` repeats.
    outside = {}, -- What operations keep elsewhere.
  }, World)
end

function World:close()
  for _, process in ipairs(self.processes) do process:signal "KILL" end
  for _, process in ipairs(self.processes) do process:close() end
  self:remove ""
end

function World:path(name) return self.directory .. "/" .. name end

function World:remove(name) os.execute("rm -rf " .. quote(self:path(name))) end

--- Counts an outcome of the present step: "answered", "failed", "killed" or "skipped".
function World:tally(outcome) self:count(self.op or "setup", outcome) end

function World:count(group, name, n)
  self.counts[group] = self.counts[group] or {}
  self.counts[group][name] = (self.counts[group][name] or 0) + (n or 1)
end

function World:unique()
  self.serial = self.serial + 1
  return self.serial
end

function World:new_value() return "v" .. self:unique() end

local function is_simulated(process)
  return type(process) == "number" and process ~= draw.SYSTEM_CLOCK
end

--- The time on a process's clock; without a process, on the command's.
function World:time(process) return is_simulated(process) and self.now or World.system_time() end

function World:executable() return self.tree .. "/bin/sediment" end

function World:start(words)
  for i, word in ipairs(words) do words[i] = quote(word) end
  local command = environment(self.tree) .. disk.lua() .. " " .. table.concat(words, " ")
  local process = Process.start(self.directory, command)
  self.processes[#self.processes + 1] = process
  return process
end

-- Worker processes

function World:worker(id)
  if not self.workers[id] then
    self.workers[id] = self:start { SPEC .. "/lifecycle/worker.lua" }
    self.workers[id].tables = {}
  end
  return self.workers[id]
end

--- Ends a worker that has closed the store.
function World:stop(id)
  self.workers[id]:close()
  self.workers[id] = nil
end

function World:kill(id)
  self:stop(id)
  self.crashed = true
end

function World:send(id, name, arguments, crash)
  local worker, now = self:worker(id), is_simulated(id) and self.now or nil
  worker.request, worker.may_crash = name, crash
  worker:write(wire.encode { name = name, arguments = arguments, now = now, crash = crash } .. "\n")
end

--- Returns the result, or nil and "killed", or nil, code and message. A failure is a fault unless
--- `justified[code]` is true.
function World:receive(id, justified)
  local worker = self.workers[id]
  local line = worker:read_line(self.patience)
  if not line and worker.status == 137 and worker.may_crash then
    self:kill(id)
    self:tally "killed"
    return nil, "killed"
  end
  if not line and not worker.status then fault(worker.request .. " is blocked") end
  if not line then fault("a worker exited with status %s: %s", worker.status, worker:errors()) end
  local reply = wire.decode(line)
  if reply.code and not (justified or {})[reply.code] then
    fault(worker.request .. " failed with " .. reply.code .. " for no reason: %s", reply.message)
  end
  if id ~= "observer" then self:tally(reply.code and "failed" or "answered") end
  return reply.result, reply.code, reply.message
end

function World:call(id, name, arguments, justified, crash)
  self:send(id, name, arguments, crash)
  return self:receive(id, justified)
end

-- The command

-- The model knows maintenance only as a step, so a command that follows must not run any.
local NO_MAINTENANCE = [[
  local api = require "sediment.api.local"
  local open = api.open
  function api.open(path, options)
    options.background = false
    return open(path, options)
  end]]

--- Starts `sediment`. With `crash`, it is killed after that many function calls, or gets `signal`.
function World:start_command(arguments, crash, signal)
  local hook = "require 'lifecycle.crash'.after_open(%d, '%s')"
  local words = crash and { "-e", hook:format(crash, signal or "KILL") } or {}
  if arguments[#arguments] == "--follow" then
    words[#words + 1] = "-e"
    words[#words + 1] = NO_MAINTENANCE
  end
  words[#words + 1] = self:executable()
  for _, word in ipairs(arguments) do words[#words + 1] = word end
  local process = self:start(words)
  process.request, process.may_crash = "sediment " .. arguments[1], crash
  return process
end

--- Starts a command that only reads the step's topic. With `step.suspend`, it is suspended instead
--- of killed, and must not delay the topic's writers.
function World:start_reader(arguments, step)
  local process = self:start_command(arguments, step.crash, step.suspend and "STOP")
  local function is_stopped() return process:state() == "T" end
  if step.crash and step.suspend and process:await(is_stopped, self.patience) then
    self:count("events", "suspended commands")
    self:perform { op = "roll", topic = step.topic }
    self:perform { op = "read", topic = step.topic, table = "shared" }
    self:perform { op = "close" }
    process:signal "CONT"
  end
  return process
end

--- Returns stdout and stderr, or nil and "killed", or nil, "failed" and stderr. Status 1 is a fault
--- unless it is `justified`.
function World:finish_command(process, justified)
  local status = process:wait(self.patience)
  if not status then fault(process.request .. " is blocked") end
  process:close()
  if status == 137 and process.may_crash then
    self.crashed = true
    self:tally "killed"
    return nil, "killed"
  end
  local errors = process:errors()
  if status == (process.success or 0) then
    self:tally "answered"
    return process.text, errors
  end
  if status ~= 1 or not justified or errors == "" then
    fault(process.request .. " failed for no reason: status %s: %s", status, errors)
  end
  self:tally "failed"
  return nil, "failed", errors
end

function World:command(arguments, justified, crash)
  return self:finish_command(self:start_command(arguments, crash), justified)
end

-- The model

--- Reads the logs of a store, and a new table of each, in a process that keeps nothing open.
function World:read_store(path) return self:call("observer", "observe", { path = path }) end

--- Reads the store and updates the model; see model.update. `allow` applies to `topic`, or to all
--- topics if that is nil. Returns the new records.
function World:observe(topic, allow)
  local added = {}
  self.logs = self:read_store "store"
  for name, each in pairs(self.stored.topics) do
    if not self.logs[name] then fault("topic %s is missing", name) end
    local applies = allow and (topic or each) == each
    local own = applies and allow or allow and allow.others or {}
    local new, removed = model.update(each, self.logs[name], own)
    for _, r in ipairs(new) do added[#added + 1] = r end
    for _, r in ipairs(removed) do self:count("events", "records removed by " .. r.cause) end
  end
  return added
end

--- Runs a step, then checks that the logs and a new table of each topic equal the model.
function World:perform(step)
  local operation = require("lifecycle.operations").steps[step.op]
  assert(operation, "unknown operation " .. step.op)
  local arguments, outer = model.copy(step), self.op
  for name, default in pairs(draw.DEFAULTS) do arguments[name] = step[name] or default end
  self.op, self.now, self.logs = step.op, self.now + 1, nil
  self.latest = math.max(self.latest or 0, self.now) -- The clock can step back.
  self.inner = outer and script.format { step }:sub(1, -2)
  local topic = self.stored.topics[arguments.topic]
  self.is_disturbed = self.is_disturbed or operation.disturbs
  if operation.catches_up then self.performed[step.op .. " " .. arguments.topic] = step end
  if not (topic or operation.creates) or operation.run(self, arguments, topic) == "skipped" then
    self:tally "skipped"
  else
    if not self.logs then self:observe() end
    for name, each in pairs(self.stored.topics) do
      model.check(each, "a new table", self.logs[name].values)
    end
  end
  self.op, self.inner, self.logs = outer, nil, nil
end

return World
