-- Named formats on a real broker.
local real = require "kafka.real"

local function long(n) return ("\0"):rep(7) .. string.char(n) end
local function key(kind) return ('{"schema":{"type":"%s"},"payload":1}'):format(kind) end

describe("named formats on a cluster", function()
  after_each(real.close_all)

  it("convert the keys and values of tables", function()
    local _, store, name = real.topic_of()
    local sums = assert(store:table(name, { key_format = "int64", format = "int64" }))
    assert(sums:put(5, 50))
    assert.same({ 50, long(50) }, { sums:get(5), store:table(name):get(long(5)) })
  end)

  it("treat the spellings of a key as one", function()
    local topic, store, name = real.topic_of()
    assert(topic:append(key "int32", '{"n":1}') and topic:append(key "int64", '{"n":2}'))
    local rows = assert(store:table(name, { key_format = "connect", format = "debezium" }))
    assert.same({ 1, 2 }, { rows:count(), rows:get(1).n })
  end)

  it("keep a consumer before a bad record", function()
    local topic, store, name = real.topic_of()
    for _, value in ipairs { long(1), "bad", long(3) } do assert(topic:append("k", value)) end
    local consumer = assert(store:consumer { topics = { name }, format = "int64" })
    local list = assert(consumer:poll { timeout_ms = 10000 })
    assert.same({ 1, 1, long(1) }, { #list, list[1].value, list[1].raw_value })
    assert.equal("invalid_record", select(3, consumer:poll { timeout_ms = 10000 }))
    assert.is_false((pcall(consumer:records { follow = true, timeout_ms = 10000 })))
    assert.equal(1, consumer:position(name))
    assert(consumer:seek(name, 0, 2))
    assert.equal(3, consumer:records { follow = true, timeout_ms = 10000 }().value)
  end)

  it("do the same under a scheduler", function()
    if not require("hosts.loops").load_luv() then return pending "needs luv" end
    local topic, _, name = real.topic_of()
    for _, value in ipairs { long(1), long(2), "bad", long(4) } do
      assert(topic:append("k", value))
    end
    local store = assert(require("sediment").open(real.PATH, { scheduler = "luv" }))
    local seen, failure = {}, "it has not finished"
    local function consume()
      local consumer = assert(store:consumer { topics = { name }, format = "int64" })
      repeat
        local list, _, code = consumer:poll { timeout_ms = 10000 }
        for _, record in ipairs(list or {}) do seen[#seen + 1] = record.value end
        seen[#seen + 1] = code
      until not (list and list[1])
      seen[#seen + 1] = consumer:position(name)
      assert(consumer:seek(name, 0, 3))
      seen[#seen + 1] = consumer:poll { timeout_ms = 10000 }[1].value
    end
    coroutine.wrap(function()
      failure = select(2, pcall(consume))
      store:close()
    end)()
    require("luv").run()
    assert.is_nil(failure)
    assert.same({ 1, 2, "invalid_record", 2, 4 }, seen)
  end)
end)
