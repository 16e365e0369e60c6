-- consumer:records { reuse = true } on a local store; contract/consumers.lua has the common cases.
local core = require "sediment.core"
local disk = require "disk"
local support = require "support"

describe("consumer:records { reuse = true }", function()
  local monotonic_ms, lease = core.monotonic_ms, core.lease
  local path, store, topic, leases

  -- With a clock that stands still, every loop counts as fast, however busy the machine is.
  before_each(function()
    path, store, topic = support.begin { cleanup_policy = "compact", delete_retention_ms = 1000 }
    leases = 0
    core.monotonic_ms = function() return 1 end
    core.lease = function(...)
      local granted = lease(...)
      leases = leases + (granted and 1 or 0)
      return granted
    end
  end)

  after_each(function()
    core.monotonic_ms, core.lease = monotonic_ms, lease
    support.cleanup()
  end)

  local function fill(count, p)
    for i = 1, count do assert(topic:append("k" .. i, "v" .. i, { partition = p })) end
  end

  -- Returns a consumer and its iterator, which has returned `count` records and holds a lease.
  local function begin(count, options)
    options = options or { group = "g" }
    options.topics = { "t" }
    local consumer = assert(store:consumer(options))
    local iterate = consumer:records { reuse = true }
    for _ = 1, count do assert(iterate()) end
    assert.is_true(leases > 0)
    return consumer, iterate
  end

  local function count_rest(iterate)
    local count = 0
    for _ in iterate do count = count + 1 end
    return count
  end

  it("stops before it passes a tombstone that was removed", function()
    fill(400)
    assert(topic:roll())
    assert(topic:append("k1", nil) and topic:append("last", "v"))
    local consumer, iterate = begin(399)
    support.purge(topic)
    assert.equal("resync", support.raised(iterate).code)
    assert.equal("resync", select(3, consumer:poll()))
    assert(consumer:seek("t", 0, "earliest"))
    assert.equal(400, count_rest(iterate))
  end)

  it("notices a rebalance within 500 records, and leaves the rest to the new owner", function()
    assert(topic:alter { partitions = 2 })
    fill(3000, 1)
    local first, iterate = begin(1000)
    assert(first:commit())
    local second = assert(store:consumer { topics = { "t" }, group = "g" })
    assert.same({ t = { 1 } }, second:assignment())
    assert.is_true(count_rest(iterate) <= 500)
    assert.equal(2000, count_rest(second:records { reuse = true }))
  end)

  it("gives every partition its turn", function()
    assert(topic:alter { partitions = 70 })
    fill(2500, 0)
    for p = 1, 69 do fill(1100, p) end
    local _, iterate = begin(300)
    local longest, run, previous = 0, 0, nil
    for record in iterate do
      run, previous = record.partition == previous and run + 1 or 1, record.partition
      longest = math.max(longest, run)
    end
    assert.is_true(longest <= 1500)
  end)

  it("reports or skips corruption as it does without the option", function()
    support.damaged()
    for i = 1, 10 do
      local batch = {}
      for j = 1, 100 do batch[j] = { key = "k", value = ("value %d.%d;"):format(i, j) } end
      assert(topic:append_batch(batch))
    end
    local file = path .. "/t-0/00000000000000000000.log"
    local at = disk.read(file):find("value 7.50;", 1, true)
    local log = assert(io.open(file, "r+b"))
    assert(log:seek("set", at) and log:write "!" and log:close())
    local consumer, iterate = begin(600)
    assert.equal("corrupt", support.raised(iterate).code)
    assert.equal(600, consumer:position "t")
    assert.equal(400, count_rest(select(2, begin(500, { on_corrupt = "skip" }))))
  end)

  it("raises at the caller once the consumer or the store is closed", function()
    fill(1000)
    local consumer, iterate = begin(300)
    local _, other = begin(300, {})
    assert(consumer:close())
    assert.matches("reuse_spec.lua:%d+: use after close: the consumer",
      support.raised(function() return (iterate()) end))
    assert(store:close())
    assert.matches("use after close: the store", support.raised(other))
  end)

  it("reads a read-only store, with and without a writer", function()
    fill(2000)
    local function count()
      local consumer = assert(support.open(path, { readonly = true }):consumer { topics = { "t" } })
      local offset = 0
      for record in consumer:records { reuse = true } do
        assert(record.offset == offset and record.value == "v" .. offset + 1)
        offset = offset + 1
      end
      return offset
    end
    assert.equal(2000, count())
    assert(store:close())
    assert.equal(2000, count())
  end)

  it("follows a seek that a finalizer makes while a record is being returned", function()
    for i = 0, 999 do assert(topic:append(i, ("%04d;"):format(i):rep(2000))) end
    local consumer, iterate = begin(300, {})
    local share, seeks, is_wanted = consumer.backend.shares[1], 0, false
    if jit and jit.status() then -- Compiled code postpones finalizers.
      jit.off()
      jit.flush()
      finally(jit.on)
    end
    collectgarbage() -- LuaJIT would find the values among its strings, and allocate nothing.
    local function seek()
      if consumer.backend.life.closed then return end
      if not (is_wanted and share.lease) then return support.finalized(seek) end
      is_wanted, seeks = false, seeks + 1
      assert(consumer:seek("t", 0, 7))
      support.finalized(seek)
    end
    local read_ahead = consumer.backend.read_ahead
    consumer.backend.read_ahead = function(...)
      is_wanted = false
      return read_ahead(...)
    end
    support.finalized(seek)
    for _ = 1, 20000 do
      local before = seeks
      is_wanted = true
      local record = iterate()
      is_wanted = false
      -- The seek may also come just after the record.
      if seeks > before and record.offset ~= 7 then record = iterate() end
      assert(seeks == before or record.offset == 7)
      assert(not record or tonumber(record.key) == record.offset and #record.value == 10000)
      if not record then assert(consumer:seek("t", 0, 100)) end
      if seeks == 3 then break end
    end
    assert.equal(3, seeks)
  end)

  it("allocates no table for a record", function()
    for _ = 1, 20000 do assert(topic:append("k", "v")) end
    local _, iterate = begin(2000)
    finally(function() collectgarbage "restart" end)
    collectgarbage "stop"
    local before = collectgarbage "count"
    assert.equal(18000, count_rest(iterate))
    assert.is_true(collectgarbage "count" - before < 18000 * 200 / 1024)
  end)
end)
