-- Large polls beside the host's garbage collector.
local support = require "support"

describe("large polls", function()
  local path, store, topic, consumer
  before_each(function()
    path, store, topic = support.begin {}
    for i = 1, 500 do topic:append("k" .. i, i .. ("v"):rep(100)) end
    consumer = store:consumer { topics = { "t" } }
  end)
  after_each(function()
    collectgarbage "restart"
    support.cleanup()
  end)

  local function growth_kb(polls)
    local before, peak = collectgarbage "count", 0
    for _ = 1, polls do
      assert(consumer:seek("t", 0, 0) and #consumer:poll() == 500)
      peak = math.max(peak, collectgarbage "count")
    end
    return peak - before, before
  end

  it("keep the collector going, and leave a stopped one stopped", function()
    collectgarbage()
    local growth, before = growth_kb(200)
    assert.is_true(growth < 2 * before + 1000)
    collectgarbage "stop"
    assert.is_true(growth_kb(20) > 2000)
  end)

  it("survive a finalizer that closes the consumer", function()
    local output = support.start(path, [[
      local store = require("sediment").open(arg[1])
      local function finalized(f)
        if newproxy then getmetatable(newproxy(true)).__gc = f
        else setmetatable({}, { __gc = f }) end
      end
      for _ = 1, 50 do
        local c = store:consumer { topics = { "t" } }
        finalized(function() c:close() end)
        local ok, records = pcall(c.poll, c)
        for i, r in ipairs(ok and records or {}) do assert(r.value == i .. ("v"):rep(100)) end
      end
      os.exit(7, true)]]):read "*a"
    assert.equal("status 7\n", output)
  end)
end)
