-- The short paths for appending and iterating. An injected clock bypasses the one for appends.
local Random = require "lifecycle.random"
local sediment = require "sediment"
local support = require "support"

describe("a store on the system clock", function()
  local store, topic

  before_each(function()
    store = assert(sediment.open(support.path(), { background = false }))
    topic = assert(store:topic("t", {}))
  end)
  after_each(function()
    store:close()
    support.cleanup()
  end)

  it("returns every kind of record from hot loops", function()
    local kinds = { { "k", "v" }, { "", "" }, { nil, "v" }, { "k" }, { 7, 1.5 }, { "\0", "a\0b" },
      { "k", ("v"):rep(9000) }, { "k", "v", { headers = { h = "x" } } } }
    for i = 0, 999 do
      local kind = kinds[i % #kinds + 1]
      local offset, partition = topic:append(kind[1], kind[2], kind[3])
      assert(offset == i and partition == 0)
    end
    local count = 0
    for offset, key, value, timestamp, headers in topic:records() do
      local kind = kinds[count % #kinds + 1]
      assert(offset == count and math.abs(timestamp / 1000 - os.time()) < 600)
      assert(key == (kind[1] and tostring(kind[1])) and value == (kind[2] and tostring(kind[2])))
      assert((headers and headers[1][2]) == (kind[3] and "x"))
      count = count + 1
    end
    assert.equal(1000, count)
  end)

  it("appends as the general path does", function()
    local config = { segment_bytes = 200000, max_message_bytes = 5000, partitions = 2 }
    local short = assert(store:topic("short", config))
    config.flush_messages = 2 ^ 40 -- Only the general path counts the records between flushes.
    local general, numbers = assert(store:topic("general", config)), Random.new(36)
    local function random(n) return numbers:int(0, n - 1) end
    for _ = 1, 20000 do
      local key, size = ("k"):rep(random(70)), random(200) == 0 and random(9000) or random(140)
      local value = random(20) > 0 and ("v"):rep(size) or nil
      local offset, p, code = short:append(key, value)
      local its_offset, its_p, its_code = general:append(key, value)
      assert(offset == its_offset and code == its_code and (not offset or p == its_p))
    end
    for p = 0, 1 do
      local read = general:records { partition = p }
      for offset, key, value, timestamp in short:records { partition = p } do
        local its_offset, its_key, its_value, its_timestamp = read()
        assert(offset == its_offset and key == its_key and value == its_value)
        assert(math.abs(timestamp - its_timestamp) < 600000)
      end
      assert.is_nil(read())
      assert.is_true(short:latest(p) > 5000)
    end
  end)

  it("reports failures, and usage errors at the caller's line", function()
    local small = assert(store:topic("s", { cleanup_policy = "compact", max_message_bytes = 200 }))
    assert(small:append("k", "v"))
    assert.equal("invalid_record", select(3, small:append(nil, "v")))
    assert.matches("max.message.bytes", (select(2, small:append("k", ("v"):rep(200)))))
    local function raises(pattern, f)
      assert.matches("compiled_spec.lua:%d+: " .. pattern, support.raised(f))
    end
    raises("bad argument #2 to 'append'", function() topic:append("k", false) end)
    raises("bad argument #1 to 'append'", function() topic.append(store, "k", "v") end)
    assert(store:delete_topic "s")
    assert.equal("unknown_topic", select(3, small:append("k", "v")))
    store:close()
    raises("use after close", function() topic:append("k", "v") end)
  end)

  local jit = rawget(_G, "jit")
  if not jit then return end

  it("lets a closed store be collected after hot loops over it", function()
    local path, left, records = support.path(), setmetatable({}, { __mode = "k" }), {}
    for i = 1, 200 do records[i] = { key = "k", value = "v", headers = { { "h", "1" } } } end
    local function read_once()
      local again = assert(sediment.open(path, { background = false }))
      local other, count = assert(again:topic("other", {})), 0
      if other:latest() == 0 then assert(other:append_batch(records)) end
      for _ in other:records() do count = count + 1 end
      assert.equal(#records, count)
      assert(again:close())
      left[other] = true
    end
    for _ = 1, 20 do read_once() end
    for _ = 1, 3 do collectgarbage() end
    local count = 0
    for _ in pairs(left) do count = count + 1 end
    assert.is_true(count <= 3, count) -- LuaJIT specializes on a function's first closures.
  end)

  it("appends and iterates in compiled loops", function()
    local traceinfo, events = require("jit.util").traceinfo, {}
    local function note(what, trace)
      events[what == "stop" and traceinfo(trace).linktype or what] = true
    end
    local function trace(f, argument)
      events = {}
      -- Turning the compiler on resets its shared hot counters. A count left by other code could
      -- start a trace at the entry of f, which aborts at f's own loop.
      jit.off()
      jit.flush()
      jit.on()
      jit.attach(note, "trace")
      f(argument)
      jit.attach(note)
      assert.same({ true }, { events.loop, events.abort, events.stitch })
    end
    trace(function() for _ = 1, 50000 do topic:append("k", "v") end end)
    trace(function(records) for _, key in records do if not key then break end end end,
      topic:records())
  end)
end)
