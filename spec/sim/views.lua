-- One random history of a job with views, for lua_history.c. The inputs are written between its
-- steps, also in a rebuild and in a scan. After a crash, a new job must bring the views to their
-- function of the rows that have survived. Views that are reported as consistent must equal a cut
-- of the inputs, after each commit and in each recovered store.
local sim, seed, verbose = ...
local core = require "sediment.core"

-- Time passes only when it is read, so the job's steps end after the same few keys on any machine.
local readings, cpu_readings = 0, 0
function core.monotonic_ms()
  readings = readings + 1
  return readings // 3
end
rawset(os, "clock", function()
  cpu_readings = cpu_readings + 1
  return cpu_readings / 50000
end)

local Cuts = require "sim.view_cuts"
local Output = require "sediment.job.output"
local outside_view = require "outside_view"
local sediment = require "sediment"
local shop = require "shop"

local BIG, OTHERS = 105, 15 -- A key with more than 100 readers starts a scan.
local POWER_FAILURES_PER_CHECK, KILLS_PER_CHECK = 60, 400
local PAUSE = 900 -- After so many readings of the clock, a commit is due.
local EPISODES = "backlog scan compact traffic waits standby edit single_run"
local random = math.random
math.randomseed(seed)
require("sediment.scheduler").blocking.host.log = verbose and print or function() end

local counts = {
  kills = 0, power_failures = 0, rebuilds = 0, scans = 0, commits = 0, cuts = 0, recovered_cuts = 0,
}
local version, disk, store, inputs, job = seed, sim.new(), nil, nil, nil
local cuts -- of the store whose job is running

local function open_store(on)
  sim.use(on)
  return assert(sediment.open("/sim/store", {
    background = false, clock = function() return 1700000000000 end,
    options = { log_cleaner_dedupe_buffer_size = 1 << 20 },
  }))
end

-- Handles refer to their disk until they are collected.
local function free(old)
  collectgarbage()
  collectgarbage()
  sim.free(old)
end

-- ---- the oracle ----

local transact = Output.transact
function Output.transact(...)
  transact(...)
  local is_consistent = cuts:check(version)
  if cuts.store ~= store then return end
  counts.commits, counts.cuts = counts.commits + 1, counts.cuts + (is_consistent and 1 or 0)
end

-- A crash can undo the first commit of an edit.
local function recover(crashed)
  local copy = open_store(crashed)
  local surviving = Cuts.new(copy, cuts)
  if surviving:check(version, seed) then counts.recovered_cuts = counts.recovered_cuts + 1 end
  return copy, surviving
end

local function converge(crashed, lost_power)
  local original, copy, surviving = cuts, recover(crashed)
  cuts = surviving
  local in_rebuild, in_scan = shop.unfinished(copy)
  if lost_power and in_rebuild then counts.rebuilds = counts.rebuilds + 1 end
  if lost_power and in_scan then counts.scans = counts.scans + 1 end
  local own = assert(copy:job(shop.script(version)))
  assert(own:wait(1e6))
  shop.check(copy, version, own:stats())
  assert(own:close() and copy:close())
  cuts = original
end

local function check(crashed, lost_power)
  local kind = lost_power and "power_failures" or "kills"
  local ok, failure = xpcall(converge, debug.traceback, crashed, lost_power)
  if not ok then error(("among the %s: %s"):format(kind, failure), 0) end
  counts[kind] = counts[kind] + 1
  free(crashed)
end

-- Convergence takes far longer than a step of the job, so this checks a sample of the crashes.
-- With `recovers_all`, the other power failures are checked without a job.
local function watched_step(recovers_all)
  sim.watch(disk, 0)
  assert(job:run(0))
  sim.unwatch(disk)
  for crashed, lost_power in sim.next_crash do
    local is_chosen = random(lost_power and POWER_FAILURES_PER_CHECK or KILLS_PER_CHECK) == 1
    if is_chosen then
      check(crashed, lost_power)
    elseif recovers_all and lost_power then
      assert(recover(crashed):close())
      free(crashed)
    else
      sim.free(crashed)
    end
  end
end

-- ---- the history ----

local function write(count)
  for _ = 1, count do
    shop.change(inputs, BIG, OTHERS, { sync = random(4) == 1 })
    cuts:add()
  end
end

local function write_transaction()
  shop.transact(store, inputs, OTHERS, { sync = random(4) == 1 })
  cuts:add()
end

-- The script calls this for each order, so these transactions commit while the job works.
local interruptions = 0
function shop.interrupt()
  if interruptions == 0 or cuts.store ~= store or random(8) > 1 then return end
  interruptions = interruptions - 1
  outside_view(write_transaction)
end

local function open_job()
  return assert(store:job(shop.script(version, 'require("shop").interrupt')))
end

local function start()
  store, cuts = recover(disk)
  inputs, job = shop.inputs(store), open_job()
end

-- The history continues from whatever has survived.
local function crash()
  local old = disk
  disk = random(3) == 1 and sim.after_kill(old) or sim.after_power_failure(old)
  job:close()
  store:close()
  start()
  free(old)
end

local function step()
  write(random(0, 2))
  watched_step()
  if random(12) == 1 then crash() end
end

local function move_big_customer(options)
  assert(inputs.customers:put(shop.BIG, { region = "far" .. random(1000) }, options))
  cuts:add()
end

local function build()
  repeat step() until job:stats().complete
end

local episodes = {}

function episodes.edit()
  assert(job:close())
  version = version + 1
  job = open_job()
  assert(job:run(0))
  check(sim.after_power_failure(disk), true)
  build()
end

function episodes.scan()
  move_big_customer { sync = true }
  assert(job:run(0))
  check(sim.after_power_failure(disk), true)
  for _ = 1, 8 do step() end
end

local function region_on(crashed)
  local copy = open_store(crashed)
  local region = (shop.inputs(copy).customers:get(shop.BIG) or {}).region
  assert(copy:close())
  return region
end

-- The job commits in the middle of the orders that it has read. So it has results of a customer's
-- row, but has not read that record. The power failures that matter are those that lose the row.
function episodes.backlog()
  for n = 1, 3 * BIG do
    assert(inputs.orders:put("b" .. (n + 2) // 3, { customer = shop.BIG, amount = n }))
  end
  cuts:add()
  assert(job:run(0))
  move_big_customer()
  assert(job:run(0))
  local region = inputs.customers:get(shop.BIG).region
  for _ = 1, 12 do
    local crashed = sim.after_power_failure(disk)
    if region_on(crashed) ~= region then check(crashed, true) else free(crashed) end
  end
end

function episodes.compact()
  for _, name in ipairs { "customers", "lines", "lines.memo" } do
    local topic = assert(store:topic(name))
    assert(topic:roll() and topic:compact { force = true })
  end
  step()
end

-- Ordinary traffic has no exception, so the checks of cuts cannot pass for lack of any.
function episodes.traffic()
  local commits, consistent = counts.commits, counts.cuts
  for round = 1, 12 do
    write_transaction()
    readings, interruptions = readings + PAUSE, 3
    watched_step(round % 4 == 0)
  end
  commits, consistent, interruptions = counts.commits - commits, counts.cuts - consistent, 0
  assert(consistent > commits / 2, ("%d of %d commits are consistent"):format(consistent, commits))
end

local function shown_views_on(crashed)
  local copy = recover(crashed)
  local views = shop.shown_views(copy)
  assert(copy:close())
  return views
end

local function assert_durable(call)
  local crashed = sim.after_power_failure(disk, true)
  local is_durable = shown_views_on(crashed) == shop.shown_model(cuts[#cuts].rows, version)
  assert(is_durable, call .. " has returned before the views were durable")
  free(crashed)
end

-- The next call then has nothing left to commit, and must still make the views durable.
local function commit_in_background()
  write_transaction()
  for _ = 1, 6 do
    readings = readings + 5 * PAUSE
    assert(job:run(0))
  end
end

function episodes.waits()
  for _, prepare in ipairs { write_transaction, commit_in_background } do
    prepare()
    assert(job:wait(1e6))
    assert_durable "wait"
  end
  commit_in_background()
  assert(job:close())
  assert_durable "close"
  job = open_job()
end

-- A standby can see a commit that its leader has not yet synced. The simulated disk has neither
-- locks nor concurrent processes, so this replaces the leader's sync and the standby's lock.
function episodes.standby()
  local run_transaction, take_lock = Output.run_transaction, core.checkpoint_open
  function Output:run_transaction(body)
    assert(store:transaction(body))
    self.outbox.is_sending = false
  end
  commit_in_background()
  function core.checkpoint_open() return nil, "the leader has the lock", "busy" end
  local standby = open_job()
  assert(standby:wait(5000))
  assert(standby:stats().state == "standby")
  assert_durable "a standby's wait"
  assert(standby:close())
  Output.run_transaction, core.checkpoint_open = run_transaction, take_lock
end

-- A simulated store can be open only once, so nothing can read it between the command's commits.
function episodes.single_run()
  local path = os.tmpname()
  assert(assert(io.open(path, "w")):write(shop.text(version))):close()
  assert(job:close())
  job = assert(store:job(path))
  assert(job:wait(1e6) and job:close())
  write_transaction()
  assert(store:close())
  Output.transact = transact
  sim.use(disk)
  local status = require "sediment.command" { "run", path, "--store=/sim/store", "--quiet" }
  assert(os.remove(path) and status == 0)
  assert_durable "a single run"
  start()
end

store = open_store(disk)
local configs = core.kv_configs()
configs.partitions = 2
assert(store:topic("orders", configs))
shop.fill(shop.inputs(store), BIG, OTHERS)
assert(store:close())
start()
-- Records wait in a first build, and its memos' tables lag. A restart would end both.
local blank_steps = 0
repeat
  write(random(0, 2))
  watched_step()
  local view = job.engine.run.views.busy_view
  if view and view.is_blank and view.has_begun_phase then blank_steps = blank_steps + 1 end
  if view and view.is_blank and random(4) == 1 then check(sim.after_power_failure(disk), true) end
until job:stats().complete or seed % 2 == 0 and blank_steps > 3
build()
assert(blank_steps > 0 and counts.rebuilds > 0, "no power failure has hit the first build")
for name in EPISODES:gmatch "%S+" do
  if verbose then print(name) end
  assert(job:wait(1e6))
  shop.check(store, version, job:stats())
  episodes[name]()
end
assert(job:close() and store:close())
store, inputs, job, cuts = nil, nil, nil, nil
free(disk)

assert(counts.rebuilds > 0 and counts.scans > 0, "no power failure has hit a rebuild or a scan")
assert(counts.recovered_cuts > 0, "no recovered store was consistent")
print(("seed %d: %d power failures, %d in a rebuild, %d in a scan, %d kills"):format(seed,
  counts.power_failures, counts.rebuilds, counts.scans, counts.kills))
print(("  %d of %d commits and %d recovered stores were consistent"):format(counts.cuts,
  counts.commits, counts.recovered_cuts))
return counts.power_failures + counts.kills
