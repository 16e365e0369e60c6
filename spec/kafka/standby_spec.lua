-- sediment run --standby on one broker.
local disk = require "disk"
local real = require "kafka.real"
local scripts = require "scripts"
local standbys = require "standbys"
local support = require "support"

local SCRIPT = [[
  io.stdout:setvbuf "line"
  require("sediment.scheduler.retry").longest_pause_ms = 100
  local name, calls = ..., 0
  return { group = name, topics = { name }, tables = { [name .. ".n"] = {} },
    on_record = function(r, db)
      calls = calls + 1
      assert(r.value ~= "bad" and (r.value ~= "d" or calls == 1), "broken")
      local total = assert(db[name .. ".n"]:incr("n", 1, { init = 0 }))
      print(("%s: total %d, call %d"):format(r.value, total, calls))
    end }]]
local SETTINGS = [[
heartbeat.interval.ms=200
partition.assignment.strategy=roundrobin
group.instance.id=same
]]

describe("sediment run --standby on a cluster", function()
  after_each(function()
    standbys.kill_all()
    real.close_all()
    support.cleanup()
  end)

  it("hands over at a signal, and starts afresh after it was fenced", function()
    local directory, input, store, name = support.foreign(), real.topic_of()
    disk.write(directory .. "s.lua", SCRIPT)
    disk.write(directory .. "client", SETTINGS)
    local function start(state)
      return standbys.start(directory, name, "--standby", "--store", real.PATH,
        "--command-config=client", "--state-dir", state)
    end
    local first = start "first"
    first:await "this copy runs the job"
    local second = start "second"
    second:await "standing by"
    assert(input:append("k", "a"))
    assert.not_matches("standing by", first:await "a: total 1")
    assert.matches("status 143", first:stop())
    assert(input:append("k", "b"))
    assert.matches("b: total 2", second:await "^b:")

    -- With "d", the fenced copy fails before its commit, as it can on a successor's writes.
    for i, value in ipairs { "c", "d" } do
      assert(real.await(60, function() return store:group(name).offsets[name][0].offset > i end))
      support.succeeded(scripts.sediment(directory, "run", "s.lua", name, "--store", real.PATH,
        "--state-dir=single"))
      assert(input:append("k", value))
      second:await "standing by"
      assert.matches(("total %d, call 1"):format(i + 2), second:await("^" .. value .. ":"))
    end
    assert(input:append("k", "bad"))
    assert.matches("broken.*status 1\n", second:await "^status")
  end)

  it("takes over with the present text of the script and its modules", function()
    local directory, input, _, name = support.foreign(), real.topic_of()
    local script = SCRIPT:gsub('"n", 1', '"n", require "step" + 0')
    disk.write(directory .. "s.lua", 'require "step"' .. script)
    disk.write(directory .. "step.lua", "return 1")
    disk.write(directory .. "client", SETTINGS)
    local function start(state)
      return standbys.start(directory, name, "--standby", "--store", real.PATH,
        "--command-config=client", "--state-dir", state)
    end
    local first = start "first"
    first:await "this copy runs the job"
    local second = start "second"
    second:await "standing by"
    disk.write(directory .. "s.lua", (script:gsub(": total", ": sum")))
    disk.write(directory .. "step.lua", "return 10")
    first:stop()
    assert(input:append("k", "a"))
    assert.matches("a: sum 10,", second:await "^a:")
  end)

  it("is not implied: a fenced run exits, with advice for the command", function()
    local directory, input, store, name = support.foreign(), real.topic_of()
    disk.write(directory .. "s.lua", SCRIPT)
    local first = standbys.start(directory, name, "--store", real.PATH, "--state-dir=first")
    assert(input:append("k", "a"))
    first:await "a: total 1"
    assert(real.await(60, function()
      local group = store:group(name)
      return group and group.offsets[name] and group.offsets[name][0].offset == 1
    end))
    support.succeeded(scripts.sediment(directory, "run", "s.lua", name, "--store", real.PATH,
      "--state-dir=second"))
    assert(input:append("k", "b"))
    assert.matches("rerun the command to take it back.*status 1\n", first:await "^status")
  end)

  it("names --state-dir, as any run does, if it cannot use the cache", function()
    local directory, _, _, name = support.foreign(), real.topic_of()
    disk.write(directory .. "s.lua", SCRIPT)
    local run = scripts.sediment_command(directory, "run", "s.lua", name, "--store", real.PATH)
    for _, cache in ipairs { "s.lua", "s.lua/cache" } do
      local command = ("export XDG_CACHE_HOME='%s%s'; %s 2>&1"):format(directory, cache, run)
      assert.matches("pass --state-dir DIR", scripts.shell(command), 1, true)
    end
  end)

  it("rejects a checkpoint, which the other machines lack", function()
    local directory = support.foreign()
    local script = 'return { topics = {"t"}, checkpoint = true, on_record = type }'
    disk.write(directory .. "s.lua", script)
    local _, message = scripts.sediment(directory, "run", "s.lua", "--follow", "--standby",
      "--store", real.PATH)
    assert.matches("needs the state in tables", message)
  end)
end)
