-- A job with views passes between two processes while its inputs change.
local Process = require "lifecycle.process"
local cjson = require "cjson"
local disk = require "disk"
local sediment = require "sediment"
local shop = require "shop"
local support = require "support"

local BIG, OTHERS = 150, 60

-- Follows until the file NAME.stop exists, and then waits for the views. It prints each new state,
-- and then the outcome. Small commits let a kill at the FUSE-th order leave a rebuild half done.
local RUNNER = [[
  local name, fuse, calls, state = arg[1], tonumber(arg[2]), 0, nil
  local pid = assert(io.open "/proc/self/stat"):read "*n"
  local store = assert(require("sediment").open("store", { background = false }))
  if fuse then require("sediment.job.output.size_limits").TABLE_JOB = 2000 end
  function package.loaded.on_order()
    calls = calls + 1
    if calls == fuse then os.execute("kill -9 " .. pid) end
  end
  io.stdout:setvbuf "line"
  local job = assert(store:job "shop.lua")
  while not os.remove(name .. ".stop") do
    assert(job:run(5))
    if job:stats().state ~= state then
      state = job:stats().state
      print(state)
    end
  end
  local _, _, code = job:wait()
  print(require("cjson").encode { code = code, stats = job:stats() })
  job:close()
  assert(store:close())]]

local directory, store, inputs, processes

local function edit(version)
  disk.write(directory .. "shop.lua", shop.text(version, "package.loaded.on_order"))
end

local function start(name, fuse)
  local command = ("%s runner.lua %s %s"):format(disk.lua(), name, fuse or "")
  processes[#processes + 1] = Process.start(directory, command)
  return processes[#processes]
end

local function stop(name) disk.write(directory .. name .. ".stop", "") end

local function outcome_of(process)
  assert(process:wait() == 0, process:errors())
  local outcome = cjson.decode(process.text:match "{.*")
  outcome.has_rebuilt = process:errors():find "comparing" ~= nil
  return outcome
end

local function finish(name, version)
  stop(name)
  local outcome = outcome_of(start(name))
  assert.is_nil(outcome.code)
  shop.check(store, version, outcome.stats)
  return outcome
end

local function write(count)
  for _ = 1, count do
    shop.change(inputs, BIG, OTHERS)
    shop.transact(store, inputs, OTHERS)
  end
end

local function write_until(process, is_reached)
  assert(process:await(function()
    write(1)
    return is_reached()
  end), process:errors())
end

local function await_state(process, state)
  write_until(process, function() return process.text:find(state .. "\n$") end)
end

-- Writes until the job has committed a new order.
local function await_commit(process, key)
  local lines = assert(store:kv "lines")
  assert(inputs.orders:put(key, { customer = "c1", amount = 1 }))
  write_until(process, function() return lines:get(key) end)
  assert(lines:close())
end

describe("a job with views", function()
  local first, second = "first", "second"

  before_each(function()
    math.randomseed(1)
    directory, processes = support.foreign(), {}
    store = assert(sediment.open(directory .. "store", { background = false }))
    inputs = shop.inputs(store)
    shop.fill(inputs, BIG, OTHERS)
    disk.write(directory .. "runner.lua", RUNNER)
    edit(1)
    assert.is_true(finish(first, 1).has_rebuilt)
  end)

  after_each(function()
    for _, process in ipairs(processes) do process:close() end
    store:close()
    support.cleanup()
  end)

  it("is taken over under load, after an exit and after a kill", function()
    local names, leader = { first, second }, start(first)
    await_state(leader, "running")
    for turn = 1, 4 do
      local standby = start(names[2])
      await_state(standby, "standby")
      if turn <= 2 then stop(names[1]) else leader:signal "KILL" end
      await_state(standby, "running")
      await_commit(standby, "turn" .. turn)
      assert.equal(turn <= 2 and 0 or 137, leader:wait())
      assert.is_nil((standby:errors():find "comparing"))
      finish(names[1], 1) -- As a standby, it waits for the other process.
      names, leader = { names[2], names[1] }, standby
    end
  end)

  it("finishes an interrupted rebuild", function()
    for view = 1, 3 do -- Three views read each order, and the kill comes in the middle of one.
      edit(1 + view)
      stop(first)
      assert.equal(137, start(first, math.floor((view - 0.5) * (BIG + OTHERS))):wait())
      assert.is_true((shop.unfinished(store)))
      local views = assert(store:group "shop").views
      assert.same({ false, true }, { views.complete, views.ready })
      assert.is_nil(views.consistent_since)
      write(10)
      assert.is_false(finish(second, 1 + view).has_rebuilt)
    end
  end)
end)
