local commands = require "commands"
local support = require "support"

describe("reading a large topic", function()
  local store
  local RECORDS, LIMIT_KB = 20000, 300

  before_each(function() store = select(2, commands.begin()) end)
  after_each(support.cleanup)

  -- The most that the Lua heap grows. A hook samples it.
  local function peak_kb(f)
    local function settled()
      collectgarbage()
      collectgarbage()
      return collectgarbage "count"
    end
    local base, peak, steps = settled(), 0, 0
    if jit then jit.off() jit.flush() end
    debug.sethook(function()
      steps, peak = steps + 1, math.max(peak, settled() - base)
    end, "", 100000)
    local result = assert(f())
    debug.sethook()
    if jit then jit.on() end
    assert.is_true(steps > 1)
    return peak, result
  end

  it("does not hold the records of a key to explain it", function()
    local topic = store:topic("t", { cleanup_policy = "compact" })
    for i = 1, RECORDS do topic:append("k", i) end
    local peak, result = peak_kb(function() return topic:explain { key = "k" } end)
    local runs = result.partitions[1].runs
    assert.same({ RECORDS - 1, 1 }, { runs[1].records, runs[2].records })
    assert.is_true(peak < LIMIT_KB, peak)
  end)

  it("holds neither other prefixes nor deleted keys", function()
    local topic = store:topic("t", { cleanup_policy = "compact", partitions = 2 })
    for i = 1, RECORDS do
      topic:append("k" .. i, "v")
      topic:append("gone" .. i, nil)
    end
    local at = { time = 2 ^ 42 }
    for options, count in pairs {
      [{ prefix = "k1999" }] = 11,
      [{ prefix = "k1999", at = at }] = 11,
      [{ prefix = "gone", at = at }] = 0,
    } do
      local peak, state = peak_kb(function() return store:table("t", options) end)
      assert.equal(count, state:count())
      assert.is_true(peak < LIMIT_KB, peak)
    end
  end)
end)
