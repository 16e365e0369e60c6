-- Random edits, typos, bad rows, kills and rebuilds in slices. Each read of a view must return the
-- oracle's value or raise, and must raise only where the oracle does. SEEDS=N runs N histories.
local History = require "view.failing.history"
local Random = require "lifecycle.random"
local budget = require "sediment.job.view.budget"
local cut = require "sediment.job.view.cut"
local disk = require "disk"
local fixture = require "view.fixture"
local oracle = require "view.failing.oracle"
local reads = require "view.failing.reads"
local scripts = require "scripts"
local support = require "support"

local FIRST = tonumber(os.getenv "SEED") or jit and 101 or 1 -- The Luas run different histories.
local SEEDS = tonumber(os.getenv "SEEDS") or 1
local STEPS = 30
local KILLED = scripts.root .. "/spec/view/failing/killed.lua"

local must_pause, try_cut = budget.must_pause, cut.try
local history, random, counts, handles, readable, is_failing

local function count(name) counts[name] = (counts[name] or 0) + 1 end

local function edit(may_fail)
  history:edit(may_fail)
  disk.write(fixture.directory .. "/views.lua", history.text)
end

local function write(may_fail) readable[history:write(may_fail)] = nil end

local function must_fail() return select(2, oracle(history:rows(), history.text)) end

-- `skip` must not hide a typo, so a row that had a result and has not changed since never vanishes.
local function check_skipped_rows()
  local found = reads.of_view(fixture.store, "lax")
  for key, outcome in pairs(found.keys) do
    local is_present = outcome.value or outcome.error
    assert(is_present or not readable[key], key .. " has vanished from the view lax")
    readable[key] = is_present
  end
end

local function check(has_job_failed)
  local expected = oracle(history:rows(), history.text)
  is_failing = reads.check(fixture.store, expected)
  assert(has_job_failed == is_failing, "the job's result disagrees with the reads")
  reads.check(fixture.store, expected, "table")
  local readonly = support.open(fixture.path, { readonly = true })
  reads.check(readonly, expected)
  assert(readonly:close())
  for _, name in ipairs(History.VIEWS) do
    handles[name] = handles[name] or assert(fixture.store:kv(name, { format = "json" }))
    local fault = reads.fault(reads.in_transactions(fixture.store, handles[name]), expected[name])
    assert(not fault, ("view %s in a transaction, %s"):format(name, fault))
  end
  check_skipped_rows()
  count(is_failing and "failing steps" or "healthy steps")
end

-- Returns whether the command has failed. A fuse of 0 never kills it.
local function run_command(fuse)
  local from = random:chance(0.05) and "--from=earliest" or nil
  local output, status = scripts.run(fixture.directory, KILLED, tostring(fuse),
    "run", "views.lua", "--store", "store", "-q", from)
  if status > 128 then count "kills" end
  assert(status <= 1 or (status > 128 and fuse > 0), output)
  return status ~= 0
end

local function change(may_fail)
  if random:chance(0.3) then edit(may_fail) else write(may_fail) end
end

local function step_with_commands(may_fail)
  for _ = 1, random:int(1, 3) do change(may_fail) end
  while random:chance(0.5) do
    run_command(random:magnitude(6))
    change(may_fail)
  end
  check(run_command(0))
end

-- No row or script has failed since the last check, so no read may raise, even in a rebuild.
local function check_readable(job)
  for name, tbl in pairs(handles) do
    local ok, raised = pcall(tbl.count, tbl)
    assert(ok and tbl:ready(), ("a false error in view %s: %s"):format(name, tostring(raised)))
  end
  if not job:stats().complete then count "reads in rebuilds" end
end

local function take_step(job)
  local run = job.engine.run
  if not (run and run.phase == "reading") then return assert(job:run(0)) end
  run:step(nil, 0)
  if random:chance(0.7) then run:commit() end
end

-- Short slices and commits that are not consistent, as under a heavy load.
local function add_load()
  local load_random, has_lag = Random.new(random:int(1, 1e6)), random:chance(0.6)
  function budget.must_pause(job) return must_pause(job) or load_random:chance(0.4) end
  function cut.try(...) return not (has_lag and load_random:chance(0.8)) and try_cut(...) end
end

local function remove_load() budget.must_pause, cut.try = must_pause, try_cut end

local function open_job() return assert(fixture.store:job(fixture.directory .. "/views.lua")) end

local function step_in_slices(may_fail)
  if random:chance(0.7) then edit(may_fail) end
  local job, is_sound = open_job(), not is_failing and not must_fail()
  add_load()
  for _ = 1, random:int(1, 60) do
    if random:chance(0.5) then
      write(may_fail)
      is_sound = is_sound and not must_fail()
    end
    take_step(job)
    if is_sound then check_readable(job) end
  end
  remove_load()
  if random:chance(0.2) then
    assert(job:close())
    job = open_job()
  end
  local ok, message, code = job:wait(60000)
  assert(ok or code == "script", message)
  check(not ok)
  assert(job:close())
end

local function run_history(seed, may_fail)
  random, counts, handles, readable = Random.new(seed), {}, {}, {}
  history = History.new(random, fixture.begin())
  edit(false)
  check(run_command(0))
  for number = 1, STEPS do
    local step = number % 2 == 0 and step_with_commands or step_in_slices
    local ok, message = pcall(step, may_fail and random:chance(0.7))
    assert(ok, ("step %d: %s\n%s"):format(number, tostring(message), history.text))
  end
  assert(counts.kills, "no run was killed")
end

describe("reads of views", function()
  after_each(function()
    remove_load()
    fixture.cleanup()
  end)

  for seed = FIRST, FIRST + SEEDS - 1 do
    it("raise exactly where a failure could make them wrong, with the seed " .. seed, function()
      run_history(seed, true)
      assert.is_truthy(counts["failing steps"] and counts["healthy steps"])
    end)

    it("never raise with correct scripts and rows, with the seed " .. seed, function()
      run_history(seed, false)
      assert.is_nil(counts["failing steps"])
      assert.is_truthy(counts["reads in rebuilds"])
    end)
  end
end)
