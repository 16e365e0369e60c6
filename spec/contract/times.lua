-- Durations without a unit, and times in seconds.
local contract = require "contract.store"
local disk = require "disk"
local mistakes = require "sediment.base.mistakes"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"
local times = require "sediment.base.times"

local SECONDS = 1700000000
local KEPT = { retention_ms = -1 }

local function command(...)
  local words = { ... }
  words[#words + 1] = "--store=" .. contract.location()
  return scripts.sediment(support.foreign(), (table.unpack or unpack)(words))
end

local function timestamps(topic)
  local list = {}
  for i, record in ipairs(support.collect(topic:records())) do list[i] = record.timestamp end
  return list
end

-- Returns the topic, and a function for each way to write to it with options.
local function writers()
  local name = contract.fresh()
  local store = contract.open { transactional_id = name }
  local topic = assert(store:topic(name, { cleanup_policy = "compact" }))
  local list = {
    function(options) return topic:append("k", "1", options) end,
    function(options) return topic:append_async("k", "1", options) end,
    function(options)
      local record = { key = "k", value = "1" }
      for field, value in pairs(options) do record[field] = value end
      return topic:append_batch { record }
    end,
    function(options)
      return store:transaction(function(tx) tx:append(topic, "k", "1", options) end)
    end,
  }
  for _, shared in ipairs { false, true } do
    local state = assert(store:table(name, { shared = shared }))
    list[#list + 1] = function(options) return state:put("k", "1", options) end
    list[#list + 1] = function(options)
      return store:transaction(function(tx) tx:put(state, "k", "1", options) end)
    end
  end
  return topic, list
end

it("rejects a ttl or a delay without a unit, as a mistake of the program", function()
  local topic, list = writers()
  for _, write in ipairs(list) do
    for _, options in ipairs { { ttl = 60 }, { ttl = "60" }, { delay = 0.5 }, { delay = "6 " } } do
      mistakes.note "an earlier mistake"
      local message = support.raised(write, options)
      assert.matches(next(options) .. ': a number needs a unit, such as "60s"', message, 1, true)
      assert.is_true(mistakes.is(message))
    end
    assert.is_false(mistakes.is(support.raised(write, { ttl = "soon" })))
  end
  assert.equal(0, topic:latest())
end)

it("takes a computed ttl or delay, and the numbers that need no unit", function()
  local _, store, name = contract.topic { cleanup_policy = "compact" }
  local state = assert(store:table(name))
  for _, ms in ipairs { 600000, 1200000 / 2, 599999.25 } do
    assert(state:put("k", "v", { ttl = ms .. "ms", delay = ms .. "ms" }))
    assert.near(590000, state:ttl "k", 10000)
  end
  for _, forever in ipairs { math.huge, math.huge .. "ms" } do
    assert(state:put("k", "v", { ttl = forever, delay = 0 }))
    assert.equal(math.huge, state:ttl "k")
  end
end)

it("rejects --ttl and --delay without a unit", function()
  local topic, _, name = contract.topic { cleanup_policy = "compact" }
  for _, flag in ipairs { "--ttl", "--delay" } do
    local _, stderr, status = command("put", name, "k", "v", flag, "60")
    assert.matches(flag .. [[ '60': a number needs a unit, such as "60s"]], stderr, 1, true)
    assert.equal(2, status)
  end
  assert.equal(0, topic:latest())
end)

it("rejects a timestamp in seconds", function()
  local topic, list = writers()
  for _, write in ipairs(list) do
    for _, timestamp in ipairs { 1e9, SECONDS, 1e10 - 1 } do
      local message = support.raised(write, { timestamp = timestamp })
      assert.matches("timestamp: %d+ is in seconds.*multiply it by 1000", message)
      assert.is_true(mistakes.is(message))
    end
  end
  assert(topic:append("a", "v", { timestamp = 1e9 - 1 }))
  assert(topic:append("b", "v", { timestamp = 1e10 }))
  assert.same({ 1e9 - 1, 1e10 }, timestamps(topic))
end)

it("rejects a position in seconds", function()
  local topic, store, name = contract.topic { cleanup_policy = "compact" }
  local consumer = assert(store:consumer { topics = { name } })
  for _, time in ipairs { SECONDS, tostring(SECONDS) } do
    local at = { time = time }
    for _, call in ipairs {
      function() return topic:records { from = at } end,
      function() return topic:records { from = at, reverse = true } end,
      function() return topic:records { from = at, partition = "all", key = "k" } end,
      function() return topic:records { to = { time = SECONDS } } end,
      function() return store:table(name, { at = at }) end,
      function() return consumer:seek(name, 0, at) end,
    } do
      assert.matches("time: 1700000000 is in seconds", support.raised(call))
    end
  end
  local _, stderr, status = command("cat", name, "--from", "@1700000000")
  assert.matches("is in seconds.*write @1700000000000", stderr)
  assert.equal(2, status)
end)

it("rejects a clock whose first result is in seconds, but not a later result", function()
  assert.matches("clock: %d+ is in seconds", support.raised(contract.open, { clock = os.time }))
  local now = 1
  local topic = contract.topic(KEPT, { clock = function() return now end })
  now = SECONDS
  assert(topic:append("k", "v"))
  assert.same({ SECONDS }, timestamps(topic))
end)

it("loads, reads, copies and mirrors records that are dated early in 1970", function()
  local topic, store, name = contract.topic(KEPT)
  local file = support.path()
  disk.write(file, "t\n1970-01-20T16:13:20Z\n")
  support.succeeded(command("produce", name, file, "--format=csv", "--timestamp=t"))
  assert.same({ SECONDS }, timestamps(topic))
  assert.matches("1970", (support.succeeded(command("cat", name, "--from", "1970-01-20"))))
  assert.equal("", (support.succeeded(command("cat", name, "--from", "1970-01-21"))))

  local copy, _, copy_name = contract.topic(KEPT)
  local folder = support.path()
  local directory = support.foreign()
  support.succeeded(scripts.sediment(directory, "copy", contract.location(), name, folder))
  support.succeeded(
    scripts.sediment(directory, "copy", folder, name, contract.location(), copy_name))
  assert.same({ SECONDS }, timestamps(copy))

  local mirrored, _, mirrored_name = contract.topic(KEPT)
  local mirror = assert(sediment.mirror {
    source = folder, target = store, topic = name, target_topic = mirrored_name,
  })
  finally(function() mirror:close() end)
  assert(mirror:wait())
  assert.same({ SECONDS }, timestamps(mirrored))
end)

it("shows the expiry of a key whose deadline is early in 1970", function()
  local topic, list = writers()
  local headers = { ["sediment.expires"] = SECONDS }
  for i = 5, #list do
    assert(topic:append("k", "old", { headers = headers, timestamp = times.exact(SECONDS - 1) }))
    assert(list[i] { timestamp = 5 })
  end
  assert.equal(5, table.remove(timestamps(topic)))
end)

it("rejects a lookup by a time in seconds", function()
  local topic = contract.topic { partitions = 1 }
  assert.matches("is in seconds", select(2, pcall(topic.offset_for_time, topic, 1700000000)))
end)

it("rounds a computed ttl in seconds up to a millisecond", function()
  local parse = require("sediment.core").ttl_ms
  assert.same({ 3599570, 1, 90000 },
    { (parse "3599.569000006s"), (parse "0.0000000001h"), (parse "1.5m") })
end)
