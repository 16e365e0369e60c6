-- The results of many asynchronous appends, which are kept in sheets of 256.
local real = require "kafka.real"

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
