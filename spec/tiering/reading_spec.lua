local fixture = require "tiering.fixture"
local sediment = require "sediment"
local support = require "support"

local offsets = fixture.offsets

describe("reading across both tiers", function()
  after_each(fixture.cleanup)

  for _, readonly in ipairs { false, true } do
    it("finds every offset and time with readonly = " .. tostring(readonly), function()
      local began = support.now
      local f = fixture.new():fill(2, 70000):maintain():fill(1)
      f:reopen { readonly = readonly }
      for offset = 0, 28 do
        local range = { from = offset, to = offset + 2 }
        assert.equal(offset .. "-" .. offset + 1, offsets(f.topic, range))
        assert.equal(offset, f.topic:offset_for_time(began + offset * 1000 + 1))
      end
      local report = f.store:verify()
      assert.same({ true, 30 }, { report.ok, report.records })
    end)
  end

  it("serves consumers, tables and standalone partitions", function()
    local f = fixture.new():fill(2):maintain()
    f.topic:append("k1", 20)
    assert.equal(21, #f.store:consumer { group = "g", topics = { "t" } }:poll())
    for _, shared in ipairs { false, true } do
      local state = assert(f.store:table("t", { shared = shared }))
      assert.same({ "20", "11", 10 }, { state:get "k1", state:get "k2", state:count() })
    end
    assert.equal("9", f.store:table("t", { at = { time = support.now - 1 } }):get "k10")
    f.store:close()
    assert.equal("0-20", offsets(assert(sediment.open_partition(f.path .. "/t-0"))))
  end)

  it("continues when another process moves the segments under a reader", function()
    local f = fixture.new():fill(3, 70000)
    local read = f.topic:records()
    assert.equal(0, (read()))
    local other = support.start(f.path,
      [[print(require("sediment").open(arg[1], { background = false }):maintain().failed)]])
    assert.equal("0\nstatus 0\n", other:read "*a")
    assert.equal(29, #support.collect(read))
    assert.equal("remote remote remote local", f:tiers())
  end)

  for _, name in ipairs { "codecs", "compacted", "spanning", "transactions" } do
    it("returns the same records of Kafka's directory " .. name, function()
      local f = fixture.new()
      assert(f.store:import("kafka", (support.kafka_directory(name))))
      local topic = f.store:topic "kafka"
      local before = support.collect(topic:records())
      assert(topic:alter(f.config) and topic:roll())
      local undecided = topic:stats().partitions[0].last_stable_offset < topic:latest()
      assert.equal(undecided and "busy" or nil, f.store:maintain().code)
      f:reopen()
      topic = f.store:topic "kafka"
      local segments = topic:segments()
      assert.equal(undecided and "local" or "remote", segments[#segments - 1].tier)
      assert.same(before, support.collect(topic:records()))
    end)
  end

  it("agrees with a local topic after any operations", function()
    for seed = 1, fixture.on_s3 and 1 or 6 do
      math.randomseed(seed)
      local f = fixture.new { retention_ms = "1m", local_retention_bytes = seed % 3 * 200 }
      f.store:topic("model", { retention_ms = "1m" })
      for step = 1, 150 do
        local choice, pick, results = math.random(10), math.random(0, 8), {}
        support.now = support.now + pick * 300
        if choice == 1 then f:reopen() elseif choice <= 3 then f:maintain() end
        for i, topic in ipairs { f.topic, (f.store:topic "model") } do
          if choice == 4 then topic:delete_records(topic:earliest() + pick % 3)
          elseif choice == 5 then assert(topic:roll())
          else assert(topic:append(pick, step, { timestamp = support.now - pick * 2000 })) end
          results[i] = { topic:earliest(), topic:latest(), support.words(topic:records()),
            topic:offset_for_time(support.now - pick * 5000) }
        end
        assert.same(results[2], results[1], "seed " .. seed .. ", step " .. step)
      end
      assert.is_true(f:stats().copied_bytes > 0)
    end
  end)
end)
