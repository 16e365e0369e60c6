-- `sediment run` with checkpoint = true; contract/checkpoints.lua has what clusters share.
local Budget = require "sediment.job.checkpoint.budget"
local commands = require "commands"
local disk = require "disk"
local inputs = require "sediment.job.input.partitions"
local scripts = require "scripts"
local support = require "support"

local COUNT = [[
  init = function(state) state.n = 0 end,
  on_record = function(r, state) state.n = state.n + 1 assert(r.value ~= arg[1]) end,
  on_done = function(state) print(state.n) state.n = "changed" end,]]

local REBUILD = [[
  commit_every = 3,
  on_record = function(r, state)
    state[r.key] = r.value
    if r.offset == tonumber(arg[1] or -1) then os.exit(9) end
  end,
  on_done = function(state) for i = 0, 9 do io.write(state["k" .. i] or "-", " ") end end,]]

describe("a checkpointed run", function()
  local directory, store
  before_each(function() directory, store = commands.begin() end)
  after_each(support.cleanup)

  local function write(fields)
    local start = scripts.STOP_CLOCK .. 'return { topics = { "t" }, checkpoint = true,\n'
    commands.write(start .. fields .. "}")
  end
  local function run(...) return commands.run("-q", ...) end
  local function standalone(...)
    return scripts.sediment(
      directory, "run", "s.lua", "-q", "--partition=store/t-0", "--state-dir=state", ...)
  end
  local function file()
    local name = disk.list(directory .. "/store", "sediment.run-")[1]
    return name and not name:find "lock$" and directory .. "/store/" .. name
  end
  local function resumes(expected, ...) assert.same({ expected, "", 0 }, { ... }) end
  local function restarts(expected, reason, output, notice)
    assert.equal(expected, output)
    assert.matches(reason .. ".*; starting again from an empty state\n$", notice)
  end

  it("saves neither a half-handled record nor the changes of on_done", function()
    commands.fill(10)
    write("commit_every = 4," .. COUNT)
    assert.matches("resumes from the last checkpoint", (select(2, run "7")))
    assert.equal(4, commands.committed())
    resumes("10\n", run "4")
    commands.fill(3, { partitions = 3 })
    resumes("13\n", run "10")
    assert.equal(1, select(3, run("10", "--no-commit")))
  end)

  it("keeps numbers, JSON null, shared references, cycles and long chains", function()
    commands.fill(1)
    write [[
      init = function(state) state.list = { "initial" } state.gone = 1 LIST = state.list end,
      on_record = function(_, s)
        s.self, s.alias, s.gone, s[LIST], LIST[1] = s, LIST, nil, "keyed", require("cjson").null
        s.numbers = { 1, 1.0, 0.1, 1 / -math.huge, math.huge, math.maxinteger or 2 ^ 53, [9] = 0 }
        for _ = 1, 1000 do s.chain = { s.chain } end
      end,
      on_done = function(s)
        assert(s.self == s and s.alias == LIST and s.list == LIST and s[LIST] == "keyed")
        assert(LIST[1] == require("cjson").null and not s.gone and s.numbers[9] == 0)
        for _ = 1, 1000 do s.chain = s.chain[1] end
        print(table.concat(s.numbers, " ", 1, 6), s.chain)
      end]]
    resumes(support.succeeded(run()), run())
  end)

  it("refills nested tables that init has created, so that locals stay valid", function()
    write [[
      init = function(state) state.by = { { n = 0 } } COUNTER = state.by[1] end,
      on_record = function() COUNTER.n = COUNTER.n + 1 end,
      on_done = function(state) print(state.by[1].n) end]]
    for total = 2, 6, 2 do
      commands.fill(2)
      resumes(total .. "\n", run())
    end
  end)

  it("names a value that cannot be saved, and commits nothing", function()
    commands.fill(1)
    write "on_record = function(_, state) state.users = { {}, { greet = print } } end"
    assert.matches("state.users[2].greet: a function cannot be saved", select(2, run()), 1, true)
    write "on_record = function(_, state) state.set = setmetatable({}, {}) end"
    assert.matches("state.set: a table with a metatable", (select(2, run())))
    assert.is_nil(commands.committed())
  end)

  it("restores the state of each key, and still calls init", function()
    write [[key = function(r) return r.key end,
      init = function(state, store) state.n, STORE = 0, store end,
      on_record = function(_, state) state.n = assert(STORE) and state.n + 1 end,
      on_done = function(states) print(states.k1.n, states.k2.n) end]]
    commands.fill(2)
    run()
    commands.fill(1)
    resumes("2\t1\n", run())
  end)

  it("starts again after a change of schema, corruption or erasure", function()
    local topic = commands.fill(3)
    write(COUNT)
    run()
    write("schema = 2," .. COUNT)
    restarts("3\n", "schema changed from '' to '2'", run())
    disk.write(file(), disk.read(file()):sub(1, -2))
    restarts("3\n", "corrupt", run())
    assert(topic:alter { cleanup_policy = "compact" })
    assert.equal(1, topic:erase("k1").checkpoints)
    restarts("3\n", "no checkpoint", run "none")
    assert(store:delete_group "s")
    assert.falsy(file())
  end)

  it("outlives retention, a restore from backup and its topic", function()
    local topic = commands.fill(3)
    write(COUNT)
    run()
    commands.fill(3)
    topic:delete_records(5)
    assert(store:maintain())
    assert(store:backup(directory .. "/backup"))
    local _, stderr = run "--store=backup"
    assert.matches("offsets 3 to 4 were deleted.*%-%-keep%-state", stderr)
    local output, warning = run("--store=backup", "--keep-state")
    assert.equal("4\n", output)
    assert.matches("t%-0: offsets 3 to 4 were deleted before they were read", warning)
    store:delete_topic "t"
    assert(store:maintain())
    assert.truthy(file())
  end)

  it("starts again when compaction overtakes it while it runs", function()
    commands.fill(4, { cleanup_policy = "compact" })
    write(REBUILD:gsub("if r.offset.-end", [[
      if r.offset == 0 then
        T:append "k1" T:roll()
        for days = 0, 2, 2 do T:compact { force = true, now = (os.time() + days * 1e5) * 1000 } end
      end]]) .. 'init = function(_, store) T = store:topic "t" end')
    restarts("3 - 2 " .. ("- "):rep(7), "resync", run())
  end)

  it("notices that a standalone directory has lost its tail", function()
    write(COUNT)
    commands.fill(2)
    assert(store:backup(directory .. "/backup"))
    commands.fill(1)
    resumes("3\n", standalone())
    resumes("3\n", standalone "1")
    store:close()
    assert(os.execute(("cd '%s' && rm -r store && mv backup store"):format(directory)))
    support.open(directory .. "/store"):topic("t"):append("k", "other")
    assert.matches("truncated.*the checkpoint is unchanged", (select(2, standalone())))
    assert.equal("3\n", (standalone "--keep-state"))
  end)

  it("resumes in a standalone directory before records that a signal left unhandled", function()
    commands.fill(5)
    write(COUNT:gsub("assert%b()", 'if r.value == arg[1] then os.execute "kill $PPID" end'))
    assert.equal(143, select(3, standalone "1"))
    resumes("5\n", standalone())
  end)

  it("keeps its state directory out of the partition directory", function()
    write(COUNT)
    commands.fill(1)
    for _, inside in ipairs { "store/t-0", "store/t-0/state", "./store/../store/t-0/state/" } do
      assert.matches("must be outside", (select(2, standalone("--state-dir=" .. inside))))
    end
  end)

  it("starts again when a broker's cleaner has passed its position", function()
    local partition, root = support.kafka_directory "compacted"
    local function over_broker(cleaned, ...)
      local entry = partition:match("[^/]*$"):gsub("%-0$", " 0 ")
      disk.write(root .. "cleaner-offset-checkpoint", "0\n1\n" .. entry .. cleaned .. "\n")
      return standalone("--partition=" .. partition, ...)
    end
    write("commit_every = 1," .. COUNT:gsub("r.value ~= arg%[1%]", "not arg[1] or state.n < 3"))
    assert.equal(1, select(3, over_broker(0, "fail")))
    local whole = over_broker(0, "--no-commit")
    restarts(whole, "resync", over_broker(1000000))
    resumes(whole, over_broker(1000000))
  end)

  it("on a cluster, starts again only if it is overdue and unread offsets have gaps", function()
    local topic = commands.fill(4, { cleanup_policy = "compact" })
    support.purge(topic)
    local input = inputs.of_store(store, { "t" }, false)[1]
    function input.is_overdue(age_ms) return age_ms > 100 end
    assert.is_nil(inputs.obstacle(input, { offset = 0, floor = -1 }, 100))
    assert.is_nil(inputs.obstacle(input, { offset = 1, floor = -1 }, 101))
    assert.matches("^resync", inputs.obstacle(input, { offset = 0, floor = -1 }, 101))
  end)

  it("agrees with a model under crashes, compaction and maintenance", function()
    math.randomseed(tonumber(os.getenv "SEED") or 1)
    local topic, model = store:topic("t", { cleanup_policy = "compact" }), {}
    write(REBUILD)
    for round = 1, 8 do
      for _ = 1, 10 do
        local i, value = math.random(0, 9), math.random(3) > 1 and tostring(round) or nil
        topic:append("k" .. i, value)
        model[i] = value
      end
      local command = round % 2 == 0 and run or standalone
      command(tostring(topic:latest() - math.random(10)))
      if math.random(2) == 1 then support.purge(topic) end
      if math.random(2) == 1 then assert(store:maintain()) end
      local expected = ""
      for i = 0, 9 do expected = expected .. (model[i] or "-") .. " " end
      assert.equal(expected, (support.succeeded(command())))
    end
  end)

  it("spends a bounded share of its time on saving a growing state", function()
    local budget, saving, saves = Budget.new(0), 0, 0
    for work = 1, 100000 do
      local now = work + saving
      if budget:available(now) >= 0 then
        budget:spend(now, now + work / 100)
        saving, saves = saving + work / 100, saves + 1
      end
    end
    assert.is_true(saving < 12500 and saves > 100)
  end)
end)
