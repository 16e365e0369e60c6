-- How long calls on a cluster take: no longer than their store's timeout_ms, however much they ask; and what waits for ever learns that
-- what it waits for is gone. spec/kafka/cluster starts a broker and runs this.
local support = require "support"
local core = require "sediment.kafka.core"
local disk = require "disk"
local patient = require "kafka.patient"
local real = require "kafka.real"

local elapsed = real.elapsed

local function records_of(iterator)
  local n = 0
  for _ in iterator do n = n + 1 end
  return n
end

local function drain(consumer)
  local n = 0
  while true do
    local list = assert(consumer:poll())
    if #list == 0 then return n end
    n = n + #list
  end
end

describe("the patience of a cluster's store", function()
  local function open(timeout_ms) return real.open { timeout_ms = timeout_ms } end

  after_each(function()
    real.go_on()
    real.close_all()
  end)

  -- A broker takes a while to tell that a partition has no more; all are asked at once.
  it("is enough for the ends of many partitions", function()
    -- Creating the partitions can outlast a short timeout. Failed appends are reported by close.
    local writer, name = open(60000), real.fresh "many"
    local filled = assert(writer:topic(name, { partitions = 60, cleanup_policy = "compact" }))
    for i = 1, 600 do assert(filled:append_async("k" .. i, "v")) end
    assert(writer:close())
    -- Asking in turn would take 60 fetches of 300 ms.
    local LIMIT_MS = 12000
    local store = real.open { timeout_ms = LIMIT_MS, options = { ["fetch.wait.max.ms"] = 300 } }
    local topic = assert(store:topic(name))
    local grouped = assert(store:consumer { topics = { name }, group = name })
    local alone = assert(store:consumer { topics = { name } })
    local uncommitted = assert(store:consumer { topics = { name }, isolation = "read_uncommitted" })
    for _, consumer in ipairs { grouped, alone, uncommitted } do
      local took = elapsed(function() assert.equal(600, drain(consumer)) end)
      assert.is_true(took < LIMIT_MS, took)
      took = elapsed(function() assert.same({}, consumer:poll()) end)
      assert.is_true(took < LIMIT_MS, took)
    end
    local took = elapsed(function() assert.equal(600, assert(store:table(name)):count()) end)
    assert.is_true(took < LIMIT_MS, took)
    local n = 0
    took = elapsed(function()
      for p = 0, 59 do n = n + records_of(topic:records { partition = p }) end
    end)
    assert.equal(600, n)
    assert.is_true(took < LIMIT_MS, took)
  end)

  it("is that of a call, and not of each thing that it asks", function()
    local TIMEOUT_MS = 2000
    local store = open(TIMEOUT_MS)
    local name = real.fresh "calls"
    local topic = patient(store.topic, store, name, { partitions = 4 })
    local consumer = patient(store.consumer, store, { topics = { name }, group = name })
    assert.same({}, patient(consumer.poll, consumer))
    real.stand_still()
    local calls = {
      topic_of = function() return store:topic(real.fresh(), { partitions = 2 }) end,
      change = function() return store:topic(name, { retention_ms = "1h", partitions = 8 }) end,
      alter = function() return topic:alter({ retention_ms = "1h", partitions = 8 }, { "segment.bytes" }) end,
      config = function() return topic:config() end,
      stats = function() return store:stats() end,
      topic_stats = function() return topic:stats() end,
      group = function() return store:group(name) end,
      member = function() return store:consumer { topics = { name }, group = name .. "2" } end,
      consumer = function() return store:consumer { topics = { name } } end,
      lag = function() return consumer:lag() end,
      seek = function() return consumer:seek(name, 0, "latest") end,
      delete_topic = function() return store:delete_topic(name) end,
      delete_records = function() return topic:delete_records(0, 0) end,
      records = function() return nil, nil, support.raised(topic.records, topic, { from = { time = 0 } }).code end,
      flush = function()
        topic:append_async("k", "v")
        return topic:flush()
      end,
    }
    for what, call in pairs(calls) do
      local took = elapsed(function()
        local result, message, code = call()
        assert.is_nil(result, what)
        assert.is_true(code == "timeout" or code == "unavailable", message)
      end)
      assert.is_true(took < 2 * TIMEOUT_MS, what .. ": " .. took)
    end
    local took = elapsed(function() assert.is_nil((consumer:poll { timeout_ms = 1000 })) end)
    assert.is_true(took < 1000 + 2 * TIMEOUT_MS, took)
  end)

  -- The number of a process that is the only member of a group.
  local function other_member(name)
    local script = disk.script(os.tmpname(), ([[
      local options = { ["session.timeout.ms"] = 8000, ["heartbeat.interval.ms"] = 500 }
      local store = assert(require "sediment".open("%s", { options = options }))
      local consumer = assert(store:consumer { topics = { "%s" }, group = "%s" })
      print(consumer)
      io.stdout:flush()
      while true do consumer:poll { timeout_ms = 1000 } end
    ]]):format(real.PATH, name, name))
    local pipe = io.popen("echo $$; exec " .. script)
    local pid = tonumber(pipe:read "*l")
    assert.matches("^sediment.consumer", pipe:read "*l")
    return pid, pipe
  end

  it("is not over for who opens a consumer while the group waits for one that was killed", function()
    local name = real.fresh "killed"
    assert(open():topic(name, {}):append("k", "v"))
    local store = open(3000)
    local pid, pipe = other_member(name)
    disk.run("kill -9 " .. pid)
    pipe:close()
    local consumer
    local took = elapsed(function() consumer = assert(store:consumer { topics = { name }, group = name }) end)
    assert.is_true(took > 3000 and took < 40000, took)       -- The default session lasts 45 s.
    assert.equal(1, #patient(consumer.poll, consumer))
  end)

  it("ends for who follows a topic that is deleted", function()
    local store = open()
    local name = real.fresh "gone"
    local topic = assert(store:topic(name, {}))
    assert(topic:append("k", "v"))
    local iterator = topic:records { follow = true }
    assert.equal(0, (iterator()))
    local consumer = assert(store:consumer { topics = { name } })
    local next_record = consumer:records { follow = true }
    assert.equal(0, next_record().offset)
    assert(open():delete_topic(name))
    local took = elapsed(function()
      assert.equal("unknown_topic", support.raised(iterator).code)
      assert.equal("unknown_topic", support.raised(next_record).code)
    end)
    assert.is_true(took < 30000, took)
  end)

  it("ends for who follows a cluster that is gone, and who comes back goes on", function()
    local store = open(3000)
    local name = real.fresh "alone"
    assert(assert(open():topic(name, {})):append("k", "v"))
    local topic = patient(store.topic, store, name)
    local iterator = patient(function()
      local ok, found = pcall(function()
        local records = topic:records { follow = true }
        assert.equal(0, (records()))
        return records
      end)
      return ok and found, tostring(found), not ok and found.code
    end)
    local consumers = {}
    for i, group in ipairs { false, name, name } do       -- One member has no partition of its own.
      consumers[i] = patient(store.consumer, store, { topics = { name }, group = group or nil })
    end
    local function read()
      local list = {}
      for _, consumer in ipairs(consumers) do
        for _, record in ipairs(consumer:poll { timeout_ms = 100 } or {}) do list[#list + 1] = record.value end
      end
      return list
    end
    local seen, until_ms = 0, core.monotonic_ms() + 60000
    while seen < 2 do
      seen = seen + #read()
      assert.is_true(core.monotonic_ms() < until_ms)
    end
    real.stand_still()
    for i, consumer in ipairs(consumers) do
      local took = elapsed(function()
        local _, message, code = consumer:poll { timeout_ms = 60000 }
        assert.is_true(code == "timeout" or code == "unavailable", i .. ": " .. tostring(message))
      end)
      assert.is_true(took < 30000, took)
    end
    local took = elapsed(function()
      local code = support.raised(iterator).code
      assert.is_true(code == "timeout" or code == "unavailable", code)
    end)
    assert.is_true(took < 30000, took)
    real.go_on()
    seen, until_ms = 0, core.monotonic_ms() + 60000
    repeat assert.is_true(core.monotonic_ms() < until_ms) until topic:append("k", "w")
    while seen < 2 do
      for _, value in ipairs(read()) do seen = seen + (value == "w" and 1 or 0) end
      assert.is_true(core.monotonic_ms() < until_ms)
    end
  end)
end)
