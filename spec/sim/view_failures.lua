-- One random history of views with typos and bad rows, for lua_history.c. A power failure must not
-- part a view's status from its memo: without any job, a recovered store raises for each failure
-- that its last commit has. A new job must then bring all reads to the oracle's outcomes.
local sim, seed, verbose = ...
local core = require "sediment.core"

-- Time passes only when it is read, so the history is the same on any machine.
local readings = 0
function core.monotonic_ms()
  readings = readings + 1
  return readings // 3
end
rawset(os, "clock", function() return 0 end)

local History = require "view.failing.history"
local Random = require "lifecycle.random"
local oracle = require "view.failing.oracle"
local reads = require "view.failing.reads"
local sediment = require "sediment"

local ROUNDS, STEPS = 8, 3
local CRASHES_PER_CHECK, CHECKS_PER_JOB = 25, 4
local PAUSE = 900 -- After so many readings of the clock, a commit is due.
local random = Random.new(seed)
require("sediment.scheduler").blocking.host.log = verbose and print or function() end

local counts = { crashes = 0, consistent = 0, failing = 0 }
local disk, history, job = sim.new(), nil, nil
local cuts, texts = {}, {} -- every state of the inputs so far, and every script

local function open_store(on)
  sim.use(on)
  return assert(sediment.open("/sim/store", {
    background = false, clock = function() return 1700000000000 end,
  }))
end

-- Handles refer to their disk until they are collected.
local function free(old)
  collectgarbage()
  collectgarbage()
  sim.free(old)
end

local function open_job(store) return assert(store:job(assert(load(history.text))())) end

-- ---- the checks ----

-- A status is reset only after its commit, so a recovered view may raise although it is right.
local function is_allowed(found, cut, text)
  cut[text] = cut[text] or oracle(cut.rows, text)
  for _, name in ipairs(History.VIEWS) do
    if reads.fault(found[name], cut[text][name], true) then return false end
  end
  return true
end

local function check_without_job(store)
  local views = (store:group "g" or {}).views
  if not (views and views.consistent_since) then return end
  local found = {}
  for _, name in ipairs(History.VIEWS) do found[name] = reads.of_view(store, name) end
  counts.consistent = counts.consistent + 1
  if found.echo.scan.error then counts.failing = counts.failing + 1 end
  for i = #texts, 1, -1 do
    for j = #cuts, 1, -1 do
      if is_allowed(found, cuts[j], texts[i]) then return end
    end
  end
  error "the reads of a recovered store are wrong for every script and every state of the inputs"
end

local function check_with_job(store, own)
  local ok, message, code = own:wait(1e6)
  assert(ok or code == "script", message)
  local inputs = setmetatable({}, History)
  inputs:use(store)
  local has_raised = reads.check(store, (oracle(inputs:rows(), history.text)))
  assert(has_raised == not ok, "the job's result disagrees with the reads")
end

local function check(crashed)
  local store = open_store(crashed)
  check_without_job(store)
  if random:int(1, CHECKS_PER_JOB) == 1 then
    local own = open_job(store)
    check_with_job(store, own)
    assert(own:close())
  end
  assert(store:close())
  counts.crashes = counts.crashes + 1
end

local function watched_step()
  readings = readings + PAUSE
  sim.watch(disk, 0)
  assert(job:run(0))
  sim.unwatch(disk)
  for crashed in sim.next_crash do
    if random:int(1, CRASHES_PER_CHECK) == 1 then
      check(crashed)
      free(crashed)
    else
      sim.free(crashed)
    end
  end
  local crashed = sim.after_power_failure(disk, true)
  check(crashed)
  free(crashed)
end

-- ---- the history ----

local function note_state()
  table.insert(cuts, { rows = history:rows() })
  if texts[#texts] ~= history.text then table.insert(texts, history.text) end
end

local function lose_power()
  local old = disk
  disk = sim.after_power_failure(old)
  job:close()
  history.store:close()
  history:use(open_store(disk))
  job = open_job(history.store)
  free(old)
end

local function run_round(number)
  if number % 2 == 0 then
    assert(job:close())
    history:edit(true)
    job = open_job(history.store)
  end
  for _ = 1, STEPS do
    for _ = 1, 3 do
      history:write(true)
      note_state()
    end
    watched_step()
  end
  if random:chance(0.3) then lose_power() end
  note_state()
  check_with_job(history.store, job)
end

history = History.new(random, open_store(disk))
note_state()
job = open_job(history.store)
local rounds = 0
repeat
  rounds = rounds + 1
  run_round(rounds)
until rounds >= ROUNDS and counts.failing > 0
assert(job:close() and history.store:close())
history, job = nil, nil
free(disk)

print(("seed %d: %d crashes; %d recovered stores were consistent, and %d of those raised"):format(
  seed, counts.crashes, counts.consistent, counts.failing))
return counts.crashes
