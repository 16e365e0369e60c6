local commands = require "commands"
local scripts = require "scripts"
local Spill = require "sediment.command.keys.spill"
local support = require "support"
local survivors = require "sediment.command.keys.survivors"

describe("reading a large topic", function()
  local directory, store
  local RECORDS, LIMIT_KB = 20000, 300

  before_each(function() directory, store = commands.begin() end)
  after_each(support.cleanup)

  -- The most that the Lua heap grows. A hook samples it.
  local function peak_kb(f, interval)
    local function settled()
      collectgarbage()
      collectgarbage()
      return collectgarbage "count"
    end
    local base, peak, steps = settled(), 0, 0
    if jit then jit.off() jit.flush() end
    debug.sethook(function()
      steps, peak = steps + 1, math.max(peak, settled() - base)
    end, "", interval or 100000)
    local result = assert(f())
    debug.sethook()
    if jit then jit.on() end
    assert.is_true(steps > 1)
    return peak, result
  end

  it("does not hold the records of a key to explain it", function()
    local topic = store:topic("t", { cleanup_policy = "compact" })
    assert(topic:explain { key = "k" }) -- This loads its modules.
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

  describe("whose keys were deleted later", function()
    local topic

    before_each(function()
      topic = store:topic("t", { cleanup_policy = "compact", partitions = 2 })
      for i = 1, RECORDS do topic:append("k" .. i, "v", { timestamp = 10 }) end
      for i = 3, RECORDS do topic:append("k" .. i, nil, { timestamp = 20 }) end
    end)

    it("does not hold them all to dump the rest", function()
      local past = { topic = "t", prefix = "k", at = { time = 20 } }
      for _, query in ipairs { { topic = "t" }, past } do
        local peak, found = peak_kb(function() return survivors.read(store, query) end, 600000)
        assert.same({ "v", "v" }, { found.k1.value, found.k2.value })
        assert.is_nil(found.k3)
        assert.is_true(peak < 3000, peak)
      end
    end)

    it("dumps what a table has", function()
      assert(topic:alter { partitions = 3 })
      local random = 1
      local function draw(n)
        random = random * 16807 % 2147483647
        return random % n
      end
      for i = 1, 600 do
        local key = ({ "k", "k\n1 +", "x" })[draw(3) + 1] .. draw(60)
        local options = { partition = draw(3), timestamp = draw(8) * 5 }
        topic:append(key, draw(3) > 0 and tostring(i) or nil, options)
      end
      assert(topic:flush())
      for _, options in ipairs { {}, { at = { time = 25 } }, { prefix = "k" } } do
        local state, count = assert(store:table("t", options)), 0
        options.topic = "t"
        for key, r in pairs(assert(survivors.read(store, options))) do
          assert.same({ state:entry(key) }, { r.value, r.offset, r.timestamp })
          count = count + 1
        end
        assert.equal(state:count(), count)
      end
    end)

    it("leaves it to a table if compaction removes a value between the passes", function()
      local drain = Spill.drain
      finally(function() Spill.drain = drain end)
      function Spill.drain(...)
        assert(topic:append("k1", "new"))
        for p = 0, 1 do assert(topic:roll(p)) end
        assert(topic:compact())
        return drain(...)
      end
      assert.is_nil(survivors.read(store, { topic = "t" }))
    end)

    it("dumps them without room for a temporary file", function()
      assert(topic:flush())
      local dump = scripts.sediment_command(directory, "dump", "t", "--store=store", "-q")
      local output = scripts.shell("trap '' XFSZ; ulimit -f 8; (" .. dump .. ") 2>&1; echo $?")
      assert.matches("cannot use a temporary file.*\nk1\tv\nk2\tv\n0\n$", output)
    end)

    it("rejects a time whose records are gone", function()
      local function dump(...) return scripts.sediment(directory, "dump", "t", "-q", ...) end
      assert(topic:flush())
      assert.same({ "k1\tv\nk2\tv\n", "", 0 }, { dump("--store=store", "--at=2020-01-01") })
      assert(topic:alter { cleanup_policy = "compact,delete" })
      assert(topic:delete_records(1, 0))
      local stdout, stderr, status = dump("--store=store", "--at=2020-01-01")
      assert.same({ "", 1 }, { stdout, status })
      assert.matches("no longer available", stderr)
    end)
  end)
end)
