-- A job with `exactly_once` or a checkpoint recovers by a new run, with a fresh script.
local disk = require "disk"
local exhaust = require "exhaust"
local fixture = require "job.fixture"
local scripts = require "scripts"
local service = require "sediment.scheduler.service"
local support = require "support"
local transient = require "sediment.base.transient"

local store, input, restore

-- What the scripts share with the spec. As a module, it outlives their runs.
local shared

local function fill(count, value)
  for _ = 1, count do assert(input:append("ana", value or "tea")) end
end

local function script_file(text)
  local path = fixture.path .. ".lua"
  local file = assert(io.open(path, "w"))
  assert(file:write('local shared = require "shared"\n', text))
  assert(file:close())
  return path
end

local function end_shortage()
  if restore then restore() end
  restore = nil
end

local function outlast(job)
  service.blocked_ms = 30
  local done, message = job:wait()
  end_shortage()
  assert.same({ nil, "retrying" }, { done, job:stats().state }, message)
  assert(job:wait(60000))
  assert.same({ "running", 0 }, { job:stats().state, job:stats().dead_letters })
end

local function total() return tonumber(assert(store:kv "totals"):get "ana") end

local CACHING = [[
  local totals, receipts
  local cache = {}
  shared.chunks = shared.chunks + 1
  assert(not shared.is_broken, "no settings")
  return {
    group = "g", topics = { "t" }, exactly_once = true, checkpoint = shared.checkpoint,
    dead_letter = "dead", commit_every = shared.commit_every,
    init = function(_, store)
      totals, receipts = assert(store:kv "totals"), assert(store:topic("receipts", {}))
    end,
    on_reset = function() assert(totals:delete "ana") end,
    on_record = function(record)
      cache.ana = (cache.ana or tonumber(totals:get "ana") or 0) + 1
      assert(totals:put("ana", cache.ana))
      for _ = 1, tonumber(record.value) or 0 do
        assert(receipts:append(nil, ("x"):rep(1000000)))
      end
      shared.on_record(record)
    end,
  }
]]

describe("a new run", function()
  before_each(function()
    store, input = fixture.begin()
    shared = { chunks = 0, checkpoint = false, calls = 0 }
    function shared.on_record()
      shared.calls = shared.calls + 1
      if shared.calls == shared.fails_at then restore = exhaust.disk() end
    end
    package.loaded.shared = shared
  end)
  after_each(function()
    end_shortage()
    package.loaded.shared = nil
    os.remove(fixture.path .. ".lua")
    fixture.cleanup()
  end)

  for _, checkpoint in ipairs { false, true } do
    it("has no cache of the failed one, with checkpoint = " .. tostring(checkpoint), function()
      shared.checkpoint, shared.fails_at = checkpoint, 8
      local path = script_file(CACHING)
      local job = assert(store:job(path))
      assert(os.remove(path)) -- It is compiled once.
      fill(5)
      assert(job:wait())
      assert.equal(1, shared.chunks)
      fill(5)
      outlast(job)
      assert.same({ 10, 10 }, { total(), job:stats().records })
    end)
  end

  it("has no cache of one whose output did not fit", function()
    shared.commit_every = false
    fill(2, 8)
    assert(fixture.drain(script_file(CACHING)))
    assert.same({ 2, 2 }, { total(), shared.chunks })
  end)

  it("has no cache of one that has lost its table", function()
    local job = assert(store:job(script_file(CACHING)))
    fill(2)
    assert(job:wait())
    assert(store:delete_topic "totals")
    fill(1)
    assert(job:wait())
    assert.equal(3, total())
  end)

  it("keeps the script if the last one has committed all, to merge added partitions", function()
    local job = assert(store:job(script_file [[
      local window
      shared.chunks = shared.chunks + 1
      return {
        group = "g", topics = { "t" }, exactly_once = true, checkpoint = false, commit_every = 100,
        init = function(_, store)
          window = assert(store:window("w", {
            size_ms = "1h", grace_ms = 0, on_close = function() end,
          }))
        end,
        on_record = function(record)
          window:add("k", record, function(n) return (n or 0) + 1 end)
          shared.on_record()
          if shared.calls == 1 then shared.grow() end
        end,
      }
    ]]))
    function shared.grow()
      assert(input:alter { partitions = 2 })
      assert(support.aside(input, "append", "k", "v", { partition = 1 }))
    end
    fill(1)
    assert(job:wait() and job:wait())
    assert.same({ 1, 2, 2 }, { shared.chunks, shared.calls, job:stats().records })
  end)

  it("of the command gets its arguments again, and keeps its globals", function()
    fill(2)
    local path = fixture.path .. ".lua"
    disk.write(path, [[
      local name, out = table.remove(arg, 1), nil
      runs = (runs or 0) + 1
      return {
        group = "g", topics = { "t" }, exactly_once = true, commit_every = false,
        init = function(_, store) out = assert(store:topic(name, {})) end,
        on_record = function()
          for _ = 1, 8 do assert(out:append(nil, ("x"):rep(1000000))) end
        end,
        on_done = function() print(name, runs) end,
      }
    ]])
    local output = scripts.sediment(".", "run", path, "out", "-q", "--store", fixture.path)
    assert.equal("out\t2\n", output)
    assert.equal(16, store:topic("out"):latest())
  end)

  it("restores a checkpoint instead of keeping what a failed call has changed", function()
    shared.fails_at, shared.out = 8, assert(store:topic("out", {}))
    local job = assert(store:job(script_file [[
      return {
        group = "g", topics = { "t" }, checkpoint = true,
        on_record = function(_, state)
          state.count = (state.count or 0) + 1
          shared.on_record()
          assert(shared.out:append("k", ("x"):rep(100000)))
        end,
        on_done = function(state) shared.count = state.count end,
      }
    ]]))
    fill(5)
    assert(job:wait())
    fill(5)
    outlast(job)
    assert(job:close())
    assert.equal(10, shared.count)
  end)

  it("with a checkpoint commits part of the records that the last one has lost", function()
    local sent = 0
    local job = assert(store:job {
      group = "g", topics = { "t" }, checkpoint = true,
      on_record = function()
        sent = sent + 1
        if sent % 10 == 0 then error(transient.note "the output is full", 0) end
      end,
    })
    fill(30)
    assert(job:wait(60000))
    assert.equal(30, job:stats().records)
  end)

  it("keeps the job's group and lock until the job is closed, even if leaving fails", function()
    shared.checkpoint, shared.fails_at = true, 1
    local job = assert(store:job(script_file(CACHING)))
    fill(1)
    service.blocked_ms = 30
    assert.is_nil((job:wait()))
    end_shortage()
    assert.equal(1, store:group("g").members)
    assert.equal("busy", select(3, store:delete_group "g"))
    local group = job.engine.options.locks.group
    local close = group.close
    function group.close()
      close(group)
      error "no space"
    end
    assert(job:close())
    assert(fixture.drain(fixture.path .. ".lua"))
    assert.equal(1, total())
  end)

  it("waits for an init that fails although it has succeeded before", function()
    shared.fails_at = 1
    local job = assert(store:job {
      group = "g", topics = { "t" }, checkpoint = true, on_record = shared.on_record,
      init = function() assert(not restore, "cannot write the header") end,
    })
    fill(1)
    outlast(job)
    assert.matches("warning: init has failed.*cannot write the header", fixture.log)
  end)

  it("is the only member of a group that its script joins", function()
    shared.fails_at = 1
    local job = assert(store:job(script_file [[
      local side
      return {
        group = "g", topics = { "t" }, checkpoint = true,
        init = function(_, own) side = assert(own:consumer { group = "s", topics = { "t" } }) end,
        on_record = function() shared.on_record(side) end,
      }
    ]]))
    fill(1)
    outlast(job)
    assert.equal(1, store:group("s").members)
  end)

  it("gets a lock that init has taken in the last one", function()
    shared.fails_at, shared.locks = 1, setmetatable({}, { __mode = "v" })
    local job = assert(store:job(script_file((CACHING:gsub("init = function%(_, store%)", [[%0
      assert(not shared.locks[1], "locked")
      cache.lock = {}
      shared.locks[1] = cache.lock]])))))
    collectgarbage "stop"
    finally(function() collectgarbage "restart" end)
    fill(2)
    service.blocked_ms = 30
    assert.is_nil((job:wait()))
    end_shortage()
    assert(job:wait(10000))
    assert.equal(2, total())
  end)

  it("waits for a chunk that fails when it runs again", function()
    shared.fails_at = 1
    local job = assert(store:job(script_file(CACHING)))
    shared.is_broken = true
    fill(2)
    service.blocked_ms = 30
    assert.matches("no settings", select(2, job:wait()))
    end_shortage()
    assert.matches("no settings", select(2, job:wait()))
    assert.equal(1, select(2, fixture.log:gsub("warning: [^\n]*no settings", "")))
    shared.is_broken = false
    assert(job:wait(60000))
    assert.equal(2, total())
  end)

  it("does not continue with the script of another group", function()
    shared.fails_at, shared.group = 1, "g"
    local job = assert(store:job(script_file((CACHING:gsub('"g"', "shared.group")))))
    shared.group = "other"
    fill(2)
    service.blocked_ms = 30
    assert.is_nil((job:wait()))
    end_shortage()
    assert.matches("another group", select(2, job:wait()))
    assert.is_nil(total())
  end)

  it("opens the handles again that the script has kept from an earlier one", function()
    shared.fails_at = 2
    local own, totals, numbers, log, incr
    local job = assert(store:job(fixture.script {
      dead_letter = "dead",
      init = function(_, given)
        own = own or given
        totals = totals or assert(own:kv "totals")
        numbers = numbers or assert(own:kv("numbers", { key_format = "int64" }))
        log, incr = log or assert(own:topic("log", {})), incr or totals.incr
      end,
      on_record = function(record)
        assert(incr(totals, "ana", 1, { init = 0 }))
        assert(own:transaction(function(tx) tx:append(log, record.key, "v") end))
        assert(numbers:incr(7, 1, { init = 0 }))
        shared.on_record()
      end,
    }))
    fill(3)
    outlast(job)
    assert.same({ 3, "3", 3 }, { total(), numbers:get(7), store:topic("log"):latest() })
  end)

  it("follows a pause, in which the job's lag and its committed state can be read", function()
    local totals
    shared.fails_at = 2
    local job = assert(store:job(fixture.script {
      init = function(_, own) totals = assert(own:kv "totals") end,
      on_record = function()
        assert(totals:incr("ana", 1, { init = 0 }))
        shared.on_record()
      end,
    }))
    fill(1)
    assert(job:wait())
    fill(3)
    for _ = 1, 1000 do
      assert(job:run(10))
      if job:stats().lag == 3 then break end
    end
    end_shortage()
    assert.same({ "1", 3 }, { totals:get "ana", job:stats().lag })
  end)

  it("is not needed for a script's file to be rejected", function()
    local function failure(text) return { select(2, store:job(script_file(text))) } end
    assert.equal("io", select(3, store:job(fixture.path .. "/absent.lua")))
    assert.matches("too large", select(2, store:job "/dev/zero"))
    assert.equal("script", failure("return {")[2])
    assert.matches("%.lua:2: broken$", failure("error 'broken'")[1])
    assert.matches("must return a table", failure("return 1")[1])
    local path = script_file "return { topics = { 't' }, on_record = print }"
    assert.matches("group: a name expected", support.raised(store.job, store, path))
  end)
end)
