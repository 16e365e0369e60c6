-- The results of many asynchronous appends, which are kept in sheets of 256.
local real = require "kafka.real"
local support = require "support"

describe("the results of append_async", function()
  local COUNT = 3000
  local PATIENT = { timeout_ms = 60000 }

  after_each(real.close_all)

  it("belong to their records, and outlive the store", function()
    local topic, store = real.topic_of({ partitions = 3 }, PATIENT)
    local results, reported = {}, {}
    for i = 1, COUNT do
      local options = i % 3 == 0 and { on_done = function(offset, p)
        assert.is_nil(reported[i])
        reported[i] = { offset, p }
      end } or nil
      results[i] = assert(topic:append_async(i, i, options))
      if i % 100 == 0 then results[i]:done() end
    end
    assert(topic:flush())
    assert.equal(0, store:pending())
    local logged = {}
    for offset, key, _, _, _, p in topic:records { partition = "all" } do
      logged[tonumber(key)] = { offset, p }
    end
    assert(store:close())
    collectgarbage()
    for i = 1, COUNT do
      assert.same(logged[i], { results[i]:wait(0) })
      assert.same(i % 3 == 0 and logged[i] or nil, reported[i])
    end
  end)

  it("count each failure that neither wait nor on_done has reported", function()
    local topic, store = real.topic_of({ cleanup_policy = "compact" }, PATIENT)
    local results, codes = {}, {}
    local options = { on_done = function(_, _, code) codes[#codes + 1] = code end }
    for i = 1, 600 do
      results[i] = assert(topic:append_async(nil, "v", i > 500 and options or nil))
    end
    for i = 251, 260 do
      assert.is_nil((results[i]:wait()))
      assert.is_nil((results[i]:wait()))
    end
    assert(topic:flush())
    assert.same({ 100, 0 }, { #codes, store:pending() })
    assert.matches("^490 appends failed", (select(2, store:close())))
    assert.is_string(select(3, results[1]:wait(0)))
  end)

  -- LuaJIT compiles this loop, and runs finalizers wherever it leaves a trace.
  it("are each reported once if finalizers append and deliver during a hot loop", function()
    local topic, store = real.topic_of({}, PATIENT)
    local begun, finalized, reported, is_running = 0, 0, {}, true
    local options = {}
    function options.on_done(offset) reported[offset] = (reported[offset] or 0) + 1 end
    local function finalizer()
      if not is_running then return end
      finalized = finalized + 1
      assert(topic:append_async("k", "finalizer", options))
      store:deliver(0)
      support.finalized(finalizer)
    end
    -- A finalizer that outlived the store would raise, and that can crash LuaJIT.
    finally(function() is_running = false end)
    collectgarbage()
    for _ = 1, 20 do support.finalized(finalizer) end
    while begun < 10 * COUNT or finalized == 0 do -- A cycle takes longer with a large heap.
      begun = begun + 1
      assert(topic:append_async("k" .. begun, ("v"):rep(200) .. begun, options))
      if begun % (10 * COUNT) == 0 then assert(topic:flush()) end -- The queues are bounded.
    end
    is_running = false
    assert(topic:flush())
    assert.same({ begun + finalized, 0 }, { topic:latest(), store:pending() })
    for offset = 0, begun + finalized - 1 do assert.equal(1, reported[offset]) end
  end)

  it("need no compiler in LuaJIT", function()
    local loaded = package.loaded["sediment.kafka.append_async"]
    local compiler = package.loaded.jit
    finally(function()
      package.loaded["sediment.kafka.append_async"], package.loaded.jit = loaded, compiler
    end)
    package.loaded["sediment.kafka.append_async"] = nil
    package.loaded.jit = { off = function() end, on = function() error "JIT compiler disabled" end }
    assert.is_function(require("sediment.kafka.append_async").append_async)
  end)

  it("blame the caller for a usage error in a hot loop", function()
    local topic = real.topic_of({}, PATIENT)
    local is_ok, message = pcall(function()
      for i = 1, COUNT do topic:append_async("k", i < COUNT and "v" or print) end
    end)
    assert.is_false(is_ok)
    assert.matches("async_results_spec.lua:%d+: bad argument #2 to 'append_async'", message)
  end)

  it("are reported in order, also if callbacks keep appending", function()
    local topic, store = real.topic_of({}, PATIENT)
    local calls, begun, options = 0, 0, {}
    local function append()
      begun = begun + 1
      assert(topic:append_async("k", "v", options))
    end
    function options.on_done(offset)
      assert.equal(calls, offset)
      calls = calls + 1
      if begun < COUNT then append() end
    end
    for _ = 1, 300 do append() end
    while store:pending() > 0 do assert(store:deliver(100)) end
    assert.equal(COUNT, calls)
  end)
end)
