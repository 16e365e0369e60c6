-- Recreated topics that only their ids reveal. spec/kafka/cluster runs this, also with the newest
-- librdkafka.
local kafka = require "sediment.kafka.core"
local real = require "kafka.real"
local sediment = require "sediment"
local sites = require "mirror.sites"
local support = require "support"

local PATIENCE_MS = 120000

describe("a mirror with topic ids", function()
  local here, there, mirror

  before_each(function()
    support.now = sediment.now()
    here, there = sites.new {}, { path = real.PATH }
    there.topic, there.store, there.name = real.topic_of { partitions = 2 }
    assert(here.topic:alter { partitions = 2 })
  end)

  after_each(function()
    if mirror then mirror = mirror:close() and nil end
    real.close_all()
    support.cleanup()
  end)

  local function start(from, to, id)
    mirror = assert(sediment.mirror {
      source = from.store, topic = from.name or "t", target = to.store,
      target_topic = to.name or "t", source_id = id,
    })
    assert(mirror:wait(PATIENCE_MS))
  end

  local function run_until(is_done)
    assert(real.await(60, function() return assert(mirror:run(50)) and is_done() end))
  end

  local function recreate()
    assert(there.store:delete_topic(there.name))
    assert(real.await(60, function()
      there.topic = there.store:topic(there.name, { partitions = 2 })
      return there.topic and there.topic:latest(0) == 0
    end))
  end

  local function put(site, value) assert(site.topic:append("k", value, { partition = 0 })) end

  local function it_with_ids(title, body)
    it(title, function()
      if not kafka.topic_id(there.topic) then return pending "no topic ids" end
      body()
    end)
  end

  local function put_same(site)
    assert(site.topic:append("k", "same", { partition = 0, timestamp = support.now }))
  end

  for _, when in ipairs { "at its start", "while it runs" } do
    local function pause()
      if when == "at its start" then mirror:close() end
    end

    it_with_ids("notices a source that was refilled with the same records " .. when, function()
      put_same(there)
      start(there, here)
      pause()
      recreate()
      put_same(there)
      if when == "at its start" then start(there, here) end
      run_until(function() return sites.words(here) == "k=same k=same" end)
    end)

    it_with_ids("notices a target whose new records have expired " .. when, function()
      put(here, "own")
      start(here, there, "edge")
      pause()
      recreate()
      for _ = 1, 5 do put(there, "other") end
      assert(there.topic:delete_records(5, 0))
      if when == "at its start" then start(here, there, "edge") end
      run_until(function() return sites.words(there) == "k=own" end)
    end)
  end

  it_with_ids("sends the records of a source that was empty and recreated once", function()
    start(there, here)
    recreate()
    put(there, "new")
    run_until(function() return sites.words(here) ~= "" end)
    assert(mirror:wait(PATIENCE_MS))
    assert.equal("k=new", sites.words(here))
  end)

  it_with_ids("does not take a target that was refilled with its records for its own", function()
    put_same(here)
    start(here, there)
    recreate()
    put_same(there)
    assert.equal("exists", select(3, mirror:wait(PATIENCE_MS)))
  end)

  it_with_ids("has a copy reject a recreated source whose records have expired", function()
    put(there, "old")
    assert.equal(0, select(2, sites.copy(there, here)))
    recreate()
    put(there, "never copied")
    assert(there.topic:delete_records(1, 0))
    assert.matches("another topic id", (sites.copy(there, here)))
  end)
end)
