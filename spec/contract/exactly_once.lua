-- `sediment run` with exactly_once = true; command/exactly_once_spec.lua has the local cases.
local contract = require "contract.store"
local core = require "sediment.core"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local directory, store, group, input, names

before_each(function()
  directory, group = support.foreign(), contract.fresh "g"
  names = { out = contract.fresh "out", view = contract.fresh "view", dead = contract.fresh "dead" }
  input, store, names.input = contract.topic {}
  assert(store:topic(names.out, {}))
  assert(store:topic(names.view, { cleanup_policy = "compact" }))
  for value = 1, 6 do assert(input:append("k" .. value % 2, value)) end
end)

local function write(fields)
  local clock = fields:find "commit_every = 2" and scripts.STOP_CLOCK or scripts.SKIP_CLOCK
  disk.write(directory .. "s.lua", (clock .. [[
    io.stdout:setvbuf "line"
    local out, view, own
    local function crash(at) if arg[1] == at then os.execute "kill -9 $PPID" end end
    local function init(_, store)
      own = store
      out, view = assert(store:topic "$out"), assert(store:table("$view", { format = "json" }))
    end
    for _, point in ipairs { "proposed", "committed" } do
      require "sediment.base.crash_points".set("job." .. point, function() crash(point) end)
    end
    return { topics = { "$input" }, exactly_once = true, init = init, ]] .. fields .. "}"):gsub(
    "%$(%l+)", names))
end

local function arguments(state_dir, ...)
  return directory, "run", "-q", "--store", contract.location(), "--group", group,
    "--state-dir", state_dir, "s.lua", ...
end

local function run(...) return scripts.sediment(arguments("state", ...)) end
local function killed(at) assert.equal(137, select(3, run(at))) end

local function values(name)
  local list = {}
  for _, _, value in assert(store:topic(names[name])):records() do list[#list + 1] = value end
  return table.concat(list, " ")
end

it("commits output, dead letters and state together, wherever it is killed", function()
  write [[commit_every = 2, dead_letter = "$dead",
    on_record = function(r, state)
      assert(out:append(r.key, "a" .. r.value))
      assert(view:put(r.key, { sum = (view:get(r.key) or { sum = 0 }).sum + tonumber(r.value) }))
      assert(r.value ~= "3")
      state.n = (state.n or 0) + 1
      assert(out:append_batch { { key = r.key, value = "n" .. state.n } })
      crash(r.value)
    end,
    on_done = function(state) out:append_async(nil, "end" .. state.n) print(state.n) end]]
  for _, at in ipairs { "proposed", "committed", "4", "committed", "committed", "committed" } do
    killed(at)
  end
  assert.same({ "5\n", "", 0 }, { run() })
  assert.equal("a1 n1 a2 n2 a4 n3 a5 n4 a6 n5 end5", values "out")
  assert.equal('{"sum":1} {"sum":2} {"sum":6} {"sum":6} {"sum":12}', values "view")
  assert.equal("3", values "dead")
end)

it("aborts a transaction that writes and returns nil and a message", function()
  write [[on_record = function(r)
    local _, message, code = own:transaction(function(tx)
      tx:append(out, r.key, r.value)
      return nil, "no funds"
    end)
    if r.value == "1" then assert(out:append(r.key, message .. ": " .. code)) end
    return true
  end]]
  assert.same({ "", "", 0 }, { run() })
  assert.equal("no funds: aborted", values "out")
end)

it("does not read its input again after its script was renamed", function()
  local function run_as(name, ...)
    assert.equal(0, disk.run(("cd '%s' && mv *.lua '%s.new' && mv *.new '%s.lua'"):format(
      directory, name, name)))
    return scripts.sediment(directory, "run", "-q", "--store", contract.location(),
      "--state-dir", "state", name .. ".lua", ...)
  end
  write "on_record = function(r) assert(out:append(r.key, r.value)) end"
  assert.same({ "", "", 0 }, { run_as(group) })
  assert.matches("which is gone", (select(2, run_as(group .. "-new"))))
  assert.equal(0, select(3, run_as(group .. "-new", "--group", group)))
  assert.equal("1 2 3 4 5 6", values "out")
end)

it("sends a record to the dead letters if the topic would reject its output's timestamp", function()
  assert(store:topic(names.out):alter {
    ["message.timestamp.before.max.ms"] = 3600000, ["message.timestamp.after.max.ms"] = 3600000,
  })
  write [[dead_letter = "$dead", on_record = function(r)
    local timestamp = r.timestamp + (({ ["2"] = 1e7, ["4"] = -1e7 })[r.value] or 0)
    assert(out:append(r.key, r.value, { timestamp = timestamp }))
  end]]
  assert.equal(0, (select(3, run())))
  assert.same({ "1 3 5 6", "2 4" }, { values "out", values "dead" })
end)

it("rebuilds a discarded state without repeating its output, unless --from says so", function()
  local SUM = [[on_record = function(r, state)
      state.sum = (state.sum or 0) + tonumber(r.value)
      out:append(r.key, state.sum)
      crash(r.value)
    end, commit_every = 2,]]
  write(SUM)
  assert.same({ "", "", 0 }, { run() })
  assert(input:append("k", 7))
  write(SUM .. "schema = 2")
  killed "4"
  assert.matches("without writing that output again", (select(2, run())))
  assert.equal("1 3 6 10 15 21 28", values "out")
  assert.equal(0, select(3, run("--from", "6")))
  assert.equal("1 3 6 10 15 21 28 7", values "out")
end)

for _, order in ipairs { "nil", "'timestamp'" } do
  it("replays all partitions before any new record, with order = " .. order, function()
    input, store, names.input = contract.topic { partitions = 2 }
    assert(store:topic(names.out, {}) and store:topic(names.view, { cleanup_policy = "compact" }))
    write("order = " .. order .. [[, on_record = function(r, state)
      state.n = (state.n or 0) + 1
      out:append(nil, state.n)
    end]])
    for round = 1, 2 do
      for p = 0, 1 do
        assert(input:append("k", "v", { partition = p, timestamp = (os.time() + 60 * p) * 1000 }))
      end
      support.succeeded(scripts.sediment(arguments("state" .. round)))
      if contract.kind ~= "cluster" then core.checkpoint_remove(store, group) end
    end
    assert.equal("1 2 3 4", values "out")
  end)
end

it("stops instead of replaying what has read its own output", function()
  local UNIQUE = [[on_record = function(r, state)
      if view:get(r.key) then return end
      state.n = (state.n or 0) + 1
      assert(view:put(r.key, true) and out:append(nil, state.n))
    end,]]
  write(UNIQUE)
  assert.same({ "", "", 0 }, { run() })
  assert(input:append("new", 7))
  write(UNIQUE .. "schema = 2")
  local _, message, status = scripts.sediment(arguments "elsewhere")
  assert.matches("read its own output.*on_reset.*%-%-from earliest", message)
  assert.same({ 1, 0, "1 2 3" }, { status, select(3, run "--keep-state"), values "out" })
end)

it("warns once if it has no commits and its output has records", function()
  write "commit_every = 2, on_record = function(r) out:append(nil, r.value) end"
  assert(store:topic(names.out):append(nil, "old"))
  assert.matches("^[^\n]*warning: [^\n]* already has records[^\n]*\n$", (select(2, run())))
  assert(input:append("k", 7))
  assert.same({ "", "", 0 }, { run() })
end)

-- Deleting the group stands in for the expiry of its offsets.
for _, kind in ipairs(contract.kind == "cluster" and { "exactly_once", "checkpoint" } or {}) do
  it("renews its offsets while it follows a quiet topic, with " .. kind, function()
    write("exactly_once = false, " .. kind .. [[ = true, on_record = function() end,
      init = function(_, store) STORE, TICKS = store, 0 end,
      tick_ms = 1, commit_every = false, on_tick = function()
        TICKS = TICKS + 1
        if TICKS == 2 then assert(STORE:delete_group(arg[1])) SKIPPED_MS = 30000 end
        if TICKS == 3 then os.exit(0) end
      end]])
    assert.equal(0, select(3, run()))
    local before = assert(store:group(group)).offsets
    assert.same({ "", "", 0 }, { run("--follow", group) })
    assert.same(before, assert(store:group(group)).offsets)
  end)
end

it("commits what on_tick writes, and lets on_reset clear a view", function()
  write [[tick_ms = 10,
    on_record = function(r, state) state.last = r.value view:put(r.value, true) end,
    on_tick = function(state)
      if state.last == "6" then state.last = nil out:append(nil, "closed") end
    end,
    on_reset = function() for key in view:pairs() do view:delete(key) end end,
    on_done = function() print(view:count()) end]]
  local pipe, pid = scripts.start_sediment(arguments("state", "--follow"))
  local topic, deadline = assert(store:topic(names.out)), os.time() + 20
  while values "out" == "" and os.time() < deadline do topic:wait(0, 50) end
  os.execute("kill -9 " .. pid)
  pipe:read "*a"
  pipe:close()
  assert.equal("6\n", (run()))
  assert.equal("closed", values "out")
  assert.equal("2\n", (run("--from", "4")))
end)

it("commits nothing from a second or a replaced instance", function()
  write [[on_record = function(r)
      out:append(r.key, r.value)
      if arg[1] and r.value == "6" then
        print "waiting"
        while not io.open "go" do os.execute "sleep 0.02" end
      end
    end]]
  local pipe = scripts.start_sediment(arguments("state", "wait"))
  assert.equal("waiting", pipe:read "*l")
  local second = select(3, scripts.sediment(arguments "elsewhere"))
  disk.write(directory .. "go", "")
  local first = tonumber(pipe:read "*a":match "status (%d+)")
  pipe:close()
  assert.same(contract.kind == "cluster" and { 1, 0 } or { 0, 1 }, { first, second })
  assert.equal(0, select(3, run()))
  assert.equal("1 2 3 4 5 6", values "out")
end)

it("commits more than max.message.bytes to one topic", function()
  names.small = contract.fresh "small"
  assert(store:topic(names.small, { max_message_bytes = 5000 }))
  write [[on_record = function() end, on_done = function(_, store)
    local small = assert(store:topic "$small")
    for _ = 1, 100 do assert(small:append(nil, ("x"):rep(499), { partition = 0 })) end
  end]]
  assert.same({ "", "", 0 }, { run() })
  assert.equal(100 * 500 - 1, #values "small")
end)

describe("after a topic was recreated, a job that counts in its table", function()
  local COUNT = [[on_record = function(r)
      if arg[1] == r.value then
        print "waiting"
        while not io.open "go" do os.execute "sleep 0.02" end
        view:update()
      end
      if arg[1] and r.value == "6" then os.exit(0) end
      local n = (view:get "n" or 0) + 1
      assert(view:put("n", n) and out:append(nil, n))
    end,]]
  local STOP = "was deleted or recreated.*choose one.*%-%-keep%-state.*%-%-from earliest"
  local function recreate(name, config)
    assert(store:delete_topic(names[name]))
    assert(store:topic(names[name], config or { cleanup_policy = "compact" }))
  end

  it("stops, with or without its checkpoint, unless it never reads that topic", function()
    write(COUNT)
    support.succeeded(run())
    recreate("out", {})
    assert(input:append("k", 7))
    support.succeeded(run())
    recreate "view"
    assert(input:append("k", 8) and store:topic(names.view):append("other", 1))
    for _, state_dir in ipairs { "state", "elsewhere" } do
      local _, message, status = scripts.sediment(arguments(state_dir))
      assert.matches(STOP, message)
      assert.same({ 1, "7" }, { status, values "out" })
      if contract.kind ~= "cluster" then core.checkpoint_remove(store, group) end
    end
    support.succeeded(run "--keep-state")
    support.succeeded(run())
    assert.equal("7 1", values "out")
  end)

  for name, refill in pairs {
    ["appends"] = function(view) return view:append("n", 6) end,
    ["transactions"] = function(view, writer)
      return writer:transaction(function(tx) tx:append(view, "n", 6) end)
    end,
  } do
    it("stops if " .. name .. " have refilled it", function()
      write(COUNT)
      support.succeeded(run())
      recreate "view"
      local writer = contract.open { transactional_id = contract.fresh "tx" }
      local view = assert(writer:topic(names.view))
      for _ = 1, 10 do assert(refill(view, writer)) end
      assert(input:append("k", 7))
      for _, state_dir in ipairs { "state", "elsewhere" } do
        local _, message, status = scripts.sediment(arguments(state_dir))
        assert.matches(STOP, message)
        assert.same({ 1, "1 2 3 4 5 6" }, { status, values "out" })
        if contract.kind ~= "cluster" then core.checkpoint_remove(store, group) end
      end
    end)
  end

  it("continues if others have only written to it or deleted its records", function()
    write(COUNT)
    local view = assert(store:topic(names.view))
    assert(view:alter { cleanup_policy = "compact,delete" })
    support.succeeded(run())
    assert(view:append("other", 1) and input:append("k", 7))
    support.succeeded(run())
    assert(view:delete_records((assert(view:append("n", 20)))) and input:append("k", 8))
    support.succeeded(run())
    assert.equal("1 2 3 4 5 6 7 21", values "out")
  end)

  it("stops while it follows", function()
    write(COUNT .. "commit_every = 2")
    local pipe = scripts.start_sediment(arguments("state", "--follow", "3"))
    assert.equal("waiting", pipe:read "*l")
    recreate "view"
    disk.write(directory .. "go", "")
    local said = pipe:read "*a"
    pipe:close()
    assert.matches(STOP .. ".*status 1", said)
    assert.equal("1 2", values "out")
  end)
end)
