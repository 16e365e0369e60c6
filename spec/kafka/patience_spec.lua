-- How long calls on a cluster take: no longer than their store's timeout_ms, however much they ask; and what waits for ever learns that
-- what it waits for is gone. spec/kafka/cluster starts a broker and runs this.
local support = require "support"
local core = require "sediment.kafka.core"
local disk = require "disk"
local real = require "kafka.real"

local elapsed = real.elapsed

local SLACK_MS = 700                      -- two processors run all of it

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
  local kept

  local function open(timeout_ms) return real.open { timeout_ms = timeout_ms } end

  before_each(function() kept = false end)
  after_each(function()
    if kept then real.go_on() end
    real.close_all()
  end)

  local function stand_still()
    kept = true
    real.stand_still()
  end

  -- A broker takes a while to tell that a partition has no more; all are asked at once.
  it("is enough for the ends of many partitions", function()
    -- Creating the partitions can outlast a short timeout. Failed appends are reported by close.
    local writer, name = open(60000), real.fresh "many"
    local filled = assert(writer:topic(name, { partitions = 60, cleanup_policy = "compact" }))
    for i = 1, 600 do assert(filled:append_async("k" .. i, "v")) end
    assert(writer:close())
    local store = open(3000)
    local topic = assert(store:topic(name))
    local grouped = assert(store:consumer { topics = { name }, group = name })
    local alone = assert(store:consumer { topics = { name } })
    local uncommitted = assert(store:consumer { topics = { name }, isolation = "read_uncommitted" })
    for _, consumer in ipairs { grouped, alone, uncommitted } do
      local took = elapsed(function() assert.equal(600, drain(consumer)) end)
      assert.is_true(took < 3000, took)
      took = elapsed(function() assert.same({}, consumer:poll()) end)
      assert.is_true(took < 3000, took)
    end
    local took = elapsed(function() assert.equal(600, assert(store:table(name)):count()) end)
    assert.is_true(took < 3000, took)
    local n = 0
    took = elapsed(function()
      for p = 0, 59 do n = n + records_of(topic:records { partition = p }) end
    end)
    assert.equal(600, n)
    assert.is_true(took < 3000, took)
  end)

  it("is that of a call, and not of each thing that it asks", function()
    local store = open(2000)
    local name = real.fresh "calls"
    local topic = assert(store:topic(name, { partitions = 4 }))
    local consumer = assert(store:consumer { topics = { name }, group = name })
    assert.same({}, consumer:poll())
    stand_still()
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
      delete_records = function() return topic:delete_records(0) end,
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
      assert.is_true(took < 2000 + SLACK_MS, what .. ": " .. took)
    end
    local took = elapsed(function() assert.is_nil((consumer:poll { timeout_ms = 1000 })) end)
    assert.is_true(took < 3000 + SLACK_MS, took)
  end)

  -- The number of a process that is the only member of a group.
  local function other_member(name)
    local script = disk.script(os.tmpname(), ([[
      local store = assert(require "sediment".open("%s", { options = { ["session.timeout.ms"] = 9000 } }))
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
    local pid, pipe = other_member(name)
    disk.run("kill -9 " .. pid)
    pipe:close()
    local consumer
    local took = elapsed(function() consumer = assert(open(1000):consumer { topics = { name }, group = name }) end)
    assert.is_true(took > 2000 and took < 15000, took)
    assert.equal(1, drain(consumer))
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
    assert.is_true(took < 20000, took)
  end)

  it("ends for who follows a cluster that is gone, and who comes back goes on", function()
    local store = open(3000)
    local name = real.fresh "alone"
    local topic = assert(store:topic(name, {}))
    assert(topic:append("k", "v"))
    local iterator = topic:records { follow = true }
    assert.equal(0, (iterator()))
    local consumers = {
      assert(store:consumer { topics = { name } }), assert(store:consumer { topics = { name }, group = name }),
      assert(store:consumer { topics = { name }, group = name }),         -- which has no partition of its own
    }
    local function read()
      local list = {}
      for _, consumer in ipairs(consumers) do
        for _, record in ipairs(consumer:poll { timeout_ms = 100 } or {}) do list[#list + 1] = record.value end
      end
      return list
    end
    local seen, until_ms = 0, core.monotonic_ms() + 30000
    while seen < 2 do
      seen = seen + #read()
      assert.is_true(core.monotonic_ms() < until_ms)
    end
    stand_still()
    for i, consumer in ipairs(consumers) do
      local took = elapsed(function()
        local _, message, code = consumer:poll { timeout_ms = 60000 }
        assert.is_true(code == "timeout" or code == "unavailable", i .. ": " .. tostring(message))
      end)
      assert.is_true(took < 15000, took)
    end
    local took = elapsed(function()
      local code = support.raised(iterator).code
      assert.is_true(code == "timeout" or code == "unavailable", code)
    end)
    assert.is_true(took < 15000, took)
    kept = false
    real.go_on()
    seen, until_ms = 0, core.monotonic_ms() + 30000
    repeat assert.is_true(core.monotonic_ms() < until_ms) until topic:append("k", "w")
    while seen < 2 do
      for _, value in ipairs(read()) do seen = seen + (value == "w" and 1 or 0) end
      assert.is_true(core.monotonic_ms() < until_ms)
    end
  end)
end)
