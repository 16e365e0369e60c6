-- A disturbance: of three copies of a job with --standby, the one that runs gets a signal. Turns
-- are not counted, because an overloaded machine can expire any copy's session.
local cluster = require "kafka.failovers.cluster"
local participants = require "kafka.failovers.participants"
local real = require "kafka.real"

local RUNS, STANDS_BY = "this copy runs the job", "standing by"

local Copies = {}
Copies.__index = Copies

-- Each step depends on the one before it, so a failure ends the history.
function Copies:expect(copy, problem, condition)
  self.world:expect(copy, problem, condition)
  assert(not copy.has_failed, "the history cannot continue without " .. copy.name)
end

function Copies:add()
  local copy = self.world:add(participants.standby(self.world, self.totals))
  self.by_name[copy.name] = copy
  self:expect(copy, "neither runs nor stands by", function()
    local log = copy.process:read "log"
    return log:find(RUNS) or log:find(STANDS_BY)
  end)
end

-- Waits until the last commit is by one of the copies in `by_name`, and takes that one out.
function Copies:take_runner()
  local _, any = next(self.by_name)
  local runner
  self:expect(any, "does not take over, nor does another copy", function()
    for _, record in ipairs(cluster.read(self.totals)) do
      if record.key == "runner" then runner = self.by_name[record.value:match '"(.*)"'] end
    end
    return runner
  end)
  self.world:note("%s has committed", runner.name)
  self.by_name[runner.name] = nil
  return runner
end

-- Returns the copy that has taken over.
function Copies:suspend(copy)
  self.world:note("SIGSTOP to %s", copy.name)
  copy.process:signal "STOP"
  local last_turn = assert(copy.process:read "log":match(".*()" .. RUNS), "no turn was logged")
  local successor = self:take_runner()
  copy.process:signal "CONT"
  self:expect(copy, "does not stand by after SIGCONT", function()
    return copy.process:read "log":find(STANDS_BY, last_turn)
  end)
  self.world:note("%s stands by after SIGCONT", copy.name)
  return successor
end

-- Ends the copy that runs, and starts a new one once another has taken over. Returns that other.
function Copies:replace(copy, signal)
  self.world:note("SIG%s to %s", signal, copy.name)
  local stop = signal == "KILL" and self.world.kill or self.world.dismiss
  stop(self.world, copy)
  local successor = self:take_runner()
  self:add()
  return successor
end

---@param world table
return function(world)
  local totals = world:create("totals", real.fresh "totals")
  local copies = setmetatable({ world = world, totals = totals, by_name = {} }, Copies)
  cluster.heal()
  world:enter "busy"
  for _ = 1, 3 do copies:add() end
  local runner = copies:take_runner()
  runner = copies:replace(runner, "TERM")
  runner = copies:replace(runner, "KILL")
  local successor = copies:suspend(runner)
  -- The fenced copy must be able to run again, without the state of its earlier turn.
  world:note("SIGTERM to all copies but %s", runner.name)
  for _, copy in pairs(copies.by_name) do world:dismiss(copy) end
  world:dismiss(successor)
  world:verify()
  world:dismiss(runner)
end
