-- Jobs continue by themselves after their cluster was unreachable. spec/kafka/outage runs this.
local Output = require "sediment.job.output"
local Scheduler = require "sediment.scheduler"
local disk = require "disk"
local kafka = require "sediment.kafka.core"
local patient = require "kafka.patient"
local real = require "kafka.real"
local scripts = require "scripts"
local support = require "support"

local COUNT, PATIENCE_S = 6, 180

describe("during an outage of the cluster", function()
  local input, store, name, directory

  local function fill(first, last)
    for i = first, last do assert(input:append("k", i)) end
  end

  before_each(function()
    input, store, name = real.topic_of()
    directory = scripts.directory()
    function Scheduler.blocking.host.log() end
    fill(1, COUNT / 2)
  end)
  after_each(function()
    real.go_on()
    Scheduler.blocking.host.log = nil
    real.close_all()
    scripts.remove(directory)
    support.cleanup()
  end)

  -- The broker stops while the job has a record that is not committed.
  local function outlast(script, handle)
    local has_stopped
    script.group, script.topics, script.dead_letter = name, { name }, name .. "-dead"
    function script.on_record(record, state)
      if tonumber(record.value) == COUNT and not has_stopped then
        has_stopped = true
        real.stand_still()
      end
      handle(record, state)
    end
    local hasty = real.open { timeout_ms = 2000 }
    local job = patient(hasty.job, hasty, script, { state_dir = directory .. "/state" })
    assert(job:wait(PATIENCE_S * 1000))
    fill(COUNT / 2 + 1, COUNT)
    assert(real.await(PATIENCE_S, function()
      return assert(job:run(100)) and has_stopped and job:stats().state == "retrying"
    end))
    real.go_on()
    assert(job:wait(PATIENCE_S * 1000))
    assert.same({ "running", 0 }, { job:stats().state, job:stats().dead_letters })
    job:close()
  end

  it("a job with tables retries, and counts each record once", function()
    local counts
    outlast({
      exactly_once = true, checkpoint = false,
      init = function(_, own) counts = assert(own:kv(name .. "-counts")) end,
    }, function(record) assert(counts:incr(record.key, 1, { init = 0 })) end)
    assert.equal(tostring(COUNT), (assert(store:table(name .. "-counts")):get "k"))
  end)

  it("a job with tables continues after it could not renew its offsets", function()
    local counts, warning
    local job = assert(store:job({
      group = name, topics = { name }, exactly_once = true, checkpoint = false,
      init = function(_, own) counts = assert(own:kv(name .. "-counts")) end,
      on_record = function(record) assert(counts:incr(record.key, 1, { init = 0 })) end,
    }, { state_dir = directory .. "/state" }))
    assert(job:wait(PATIENCE_S * 1000))
    local transact = kafka.transact
    finally(function() kafka.transact = transact end)
    function kafka.transact() return nil, "no response", "timeout" end
    function Scheduler.blocking.host.log(text) warning = text:match "cannot renew" or warning end
    job.engine.run.renew_at = 0 -- as after some idle seconds
    assert(real.await(PATIENCE_S, function() return assert(job:run(100)) and warning end))
    kafka.transact = transact
    fill(COUNT / 2 + 1, COUNT)
    assert(job:wait(PATIENCE_S * 1000))
    job:close()
    assert.equal(tostring(COUNT), (assert(store:table(name .. "-counts")):get "k"))
  end)

  it("a job does not take an output that it cannot check for one with records", function()
    local out, has_stopped
    assert(store:topic(name .. "-out", {}))
    local hasty = real.open { timeout_ms = 2000 }
    local job = patient(hasty.job, hasty, {
      group = name, topics = { name }, exactly_once = true, checkpoint = false,
      init = function(_, own) out = assert(own:topic(name .. "-out")) end,
      on_record = function(record) assert(out:append("k", record.value)) end,
    }, { state_dir = directory .. "/state" })
    local transact = Output.transact
    finally(function() Output.transact = transact end)
    function Output.transact(output, ...)
      if output:has_output() and not has_stopped then
        has_stopped = true
        real.stand_still()
      end
      return transact(output, ...)
    end
    assert(real.await(PATIENCE_S, function()
      return assert(job:run(100)) and has_stopped and job:stats().state == "retrying"
    end))
    real.go_on()
    assert(job:wait(PATIENCE_S * 1000) and job:close())
    assert.not_matches("already has records", table.concat(job:stats().warnings))
  end)

  it("an exactly-once job with a checkpoint writes each output once", function()
    local out
    outlast({
      exactly_once = true, init = function(_, own) out = assert(own:topic(name .. "-out", {})) end,
    }, function(_, state)
      state.n = (state.n or 0) + 1
      assert(out:append("n", state.n))
    end)
    local written = assert(store:topic(name .. "-out"))
    assert.equal("n=1 n=2 n=3 n=4 n=5 n=6", support.words(written:records()))
  end)

  it("sediment run --follow retries, and repeats no record", function()
    disk.write(directory .. "/hasty", "default.api.timeout.ms=3000\n")
    disk.write(directory .. "/job.lua", ([[
      return { topics = { %q }, group = %q, commit_every = 1, on_record = function(record)
        if record.value == "4" then
          io.open("waiting", "w"):close()
          repeat os.execute "sleep 0.1" until io.open "stopped"
        end
        local file = assert(io.open("handled", "a"))
        assert(file:write(record.value) and file:close())
      end }]]):format(name, name))
    disk.write(directory .. "/handled", "")
    local function exists(file) return os.rename(directory .. file, directory .. file) end
    local pipe, pid = scripts.start_sediment(directory, "run", "job.lua", "--store", real.PATH,
      "--follow", "-q", "--command-config", "hasty")
    finally(function() disk.run("kill -9 2> /dev/null " .. pid) end)
    fill(COUNT / 2 + 1, COUNT)
    assert(real.await(PATIENCE_S, function() return exists "/waiting" end))
    real.stand_still()
    disk.write(directory .. "/stopped", "")
    assert.matches("; retrying$", pipe:read "*l")
    real.go_on()
    local function handled() return disk.read(directory .. "/handled") end
    assert(real.await(PATIENCE_S, function() return #handled() >= COUNT end))
    disk.run("kill " .. pid)
    assert.matches("resumed\n.*status 143", pipe:read "*a")
    pipe:close()
    assert.equal("123456", handled())
  end)

  it("sediment run --follow retries if it cannot open its input", function()
    disk.write(directory .. "/job.lua", ([[
      local sources = require "sediment.job.input.source"
      local of_store = sources.of_store
      function sources.of_store()
        sources.of_store = of_store
        local transient = require "sediment.base.transient"
        require("sediment.base.errors").must(transient.fail("no leader", "unavailable"))
      end
      io.stdout:setvbuf "line"
      return { topics = { %q }, group = %q, on_record = function(r) print(r.value) end }]])
      :format(name, name))
    local pipe, pid =
      scripts.start_sediment(directory, "run", "job.lua", "--store", real.PATH, "--follow", "-q")
    finally(function()
      disk.run("kill -9 2> /dev/null " .. pid)
      pipe:close()
    end)
    assert.equal("sediment run: no leader; retrying", pipe:read "*l")
    repeat until assert(pipe:read "*l") == "3"
  end)

  it("sediment run --follow starts again after an append_async has failed", function()
    local out = assert(store:topic(name .. "-out", {}))
    disk.write(directory .. "/hasty", "default.api.timeout.ms=3000\n")
    disk.write(directory .. "/job.lua", ([[
      local out
      return { topics = { %q }, group = %q, commit_every = 1,
        init = function(_, store) out = assert(store:topic %q) end,
        on_record = function(record)
          if record.value == "4" then
            io.open("waiting", "w"):close()
            repeat os.execute "sleep 0.1" until io.open "stopped"
          end
          assert(out:append_async(nil, record.value))
        end }]]):format(name, name, name .. "-out"))
    local pipe, pid = scripts.start_sediment(directory, "run", "job.lua", "--store", real.PATH,
      "--follow", "-q", "--command-config", "hasty")
    finally(function() disk.run("kill -9 2> /dev/null " .. pid) end)
    fill(COUNT / 2 + 1, COUNT)
    local waiting = directory .. "/waiting"
    assert(real.await(PATIENCE_S, function() return os.rename(waiting, waiting) end))
    real.stand_still()
    disk.write(directory .. "/stopped", "")
    repeat until assert(pipe:read "*l"):find "; retrying$"
    real.go_on()
    assert(real.await(PATIENCE_S, function()
      local seen = {}
      for _, _, value in out:records() do seen[tonumber(value)] = value end
      return seen[4] and seen[5] and seen[COUNT]
    end))
    disk.run("kill " .. pid)
    assert.matches("status 143", pipe:read "*a")
    pipe:close()
  end)
end)
