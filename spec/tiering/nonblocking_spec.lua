-- Reads as nginx makes them: a call that misses the cache fails with would_block and is repeated.
-- Each case needs more data than the cache holds, so it ends only if the calls make progress.
local core = require "sediment.core"
local fixture = require "tiering.fixture"
local support = require "support"

local VALUE = ("x"):rep(100000)

local function repeated(call, ...)
  local arguments, result, message, code = { ... }, nil, nil, nil
  fixture.eventually(function()
    result, message, code = call((table.unpack or unpack)(arguments))
    return result ~= false and code ~= "would_block"
  end)
  return result, message, code
end

describe("a read that must not block", function()
  after_each(fixture.cleanup)

  local function large_segment()
    local f = fixture.new { segment_bytes = "1GiB" }
    for _ = 1, 400 do assert(f.topic:append("k", VALUE)) end
    support.now = support.now + 1
    assert(f.topic:append("k", "last") and f.topic:roll())
    core.never_wait_for_tier(f:maintain().store)
    return f
  end

  it("finds a time after many records with one timestamp", function()
    local f = large_segment()
    assert.equal(400, (repeated(f.topic.offset_for_time, f.topic, support.now)))
    assert.equal(0, (repeated(f.topic.offset_for_time, f.topic, support.now - 1)))
  end)

  it("finds an offset without an index", function()
    local f = large_segment()
    f:write(f:keys("%.index$")[1])
    for _, offset in ipairs { 400, 170, 1 } do
      assert.equal(offset, (repeated((f.topic:records { from = offset }))))
    end
  end)

  it("fails rather than search a long corrupt range again and again", function()
    local f = large_segment()
    local key = f:keys("log$")[1]
    f:write(key, ("\255"):rep(#f:read(key)))
    local read = f.topic:records { on_corrupt = "skip" }
    assert.equal("too_large", support.raised(repeated, read).code)
  end)

  it("polls more partitions than the cache has blocks", function()
    local f, count = fixture.new { partitions = 140 }, 0
    for p = 0, 139 do assert(f.topic:append("k", "v", { partition = p })) end
    assert(f.topic:roll "all")
    core.never_wait_for_tier(f:maintain().store)
    local consumer = assert(f.store:consumer { topics = { "t" } })
    while count < 140 do count = count + #assert(repeated(consumer.poll, consumer)) end
  end)

  it("serves readers that together need more blocks than the cache has", function()
    local f, readers = fixture.new():fill(10, 900000):maintain(), {}
    core.never_wait_for_tier(f.store)
    for offset = 0, 99 do readers[offset] = f.topic:records { from = offset } end
    fixture.eventually(function()
      for offset, read in pairs(readers) do
        if read() == offset then readers[offset] = nil end
        core.sleep_ms(1) -- The fetches finish between the calls, as in a busy worker.
      end
      return not next(readers)
    end)
  end)

  it("fetches a corrupt object again", function()
    local f = fixture.new():fill(1):maintain()
    local key = f:keys("log$")[1]
    local bytes = f:read(key)
    f:write(key, bytes:sub(1, -4) .. "???")
    core.never_wait_for_tier(f.store)
    local function last() return repeated((f.topic:records { from = 9 })) end
    assert.equal("corrupt", support.raised(last).code)
    f:write(key, bytes)
    fixture.eventually(function() return select(2, pcall(last)) == 9 end)
  end)
end)
