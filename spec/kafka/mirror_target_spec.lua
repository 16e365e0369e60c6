-- What a real broker keeps as the target or the source of a copy or a mirror.
-- spec/kafka/mirroring runs this.
local inheritance = require "sediment.copy.configs.inheritance"
local mirrored = require "mirrored"
local real = require "kafka.real"
local sediment = require "sediment"
local sites = require "mirror.sites"
local support = require "support"

local MIB, HOUR = 1024 * 1024, 3600000

describe("a cluster", function()
  before_each(function() support.now = sediment.now() - 3 * HOUR end)
  after_each(function()
    real.close_all()
    support.cleanup()
  end)

  local function cluster(config)
    local store, name = real.open { timeout_ms = 60000 }, real.fresh()
    local topic = config and assert(store:topic(name, config))
    return { store = store, path = real.PATH, name = name, topic = topic }
  end

  local function values(site)
    local list = {}
    for _, _, value in site.topic:records { partition = 0 } do list[#list + 1] = value end
    return table.concat(list, " ")
  end

  it("accepts a mirror's old and large records, with their timestamps", function()
    local source, target = sites.new {
      message_timestamp_type = "LogAppendTime", message_timestamp_before_max_ms = 1,
      max_message_bytes = 2 * MIB, segment_bytes = 2 * MIB,
    }, cluster()
    assert(source.topic:append("k", ("x"):rep(2 * MIB - 100)))
    assert.same({}, sites.mirror(source, target, ("i"):rep(100)).warnings)
    assert.equal(support.now, support.contents(target.topic, 0)[1].timestamp)
  end)

  it("fills the windows of a local job that runs between the steps of its mirror", function()
    local source, target = cluster { partitions = 3, retention_ms = -1 }, sites.new()
    local start, value = 1500000000000, ("x"):rep(100000)
    for i = 0, 59 do
      assert(source.topic:append("k", value, { partition = i % 3, timestamp = start + i * 5000 }))
    end
    local mirror = assert(sediment.mirror {
      source = source.store, target = target.store, topic = source.name, target_topic = "t",
    })
    finally(function() mirror:close() end)
    repeat assert(mirror:run(0)) until mirror:stats().records > 0
    local job = assert(target.store:job(mirrored.script({ "t" }, start)))
    assert(job:wait(60000))
    assert.equal(0, job:stats().records)
    repeat assert(mirror:run(0) and job:wait(60000)) until job:stats().records == 60
    assert.equal("0=12 1=12 2=12 3=12", sites.words { topic = target.store:topic "minute_counts" })
    assert(job:close())
  end)

  it("gets the source's limits if it rejects the mirror's", function()
    local configs = inheritance.configs
    finally(function() inheritance.configs = configs end)
    rawset(inheritance, "configs", function(heir, keeps_limits)
      local chosen = configs(heir, keeps_limits)
      chosen["min.insync.replicas"] = keeps_limits and 1 or 0 -- No broker accepts 0.
      return chosen
    end)
    local target = cluster()
    local _, logged = sites.mirror(sites.new { max_message_bytes = 5000 }, target)
    assert.matches("has the source's limits", logged)
    assert.equal(5000, target.topic:config()["max.message.bytes"])
  end)

  for name, send in pairs { copy = sites.copy, mirror = sites.mirror } do
    it("takes and returns a " .. name .. "'s record that only fits compressed", function()
      local source, middle, target = sites.new {}, cluster {}, sites.new {}
      assert(source.topic:append("first", "v"))
      local large = { { key = "k", value = ("text "):rep(MIB) } }
      assert(source.topic:append_batch(large, { compression = "gzip" }))
      send(source, middle)
      send(middle, target)
      assert.same(support.contents(source.topic, 0), support.contents(target.topic, 0))
      assert.is_true(sites.bytes(target) < MIB / 10)
    end)
  end

  for title, new in pairs { ["a local store"] = sites.new, ["another topic"] = cluster } do
    it("and " .. title .. " mirror to each other without an echo", function()
      support.now = sediment.now()
      local a, b = new {}, cluster {}
      assert(a.topic:append("k", "a") and b.topic:append("k", "b"))
      for _ = 1, 2 do
        sites.mirror(a, b, "a")
        sites.mirror(b, a, "b")
      end
      assert.same({ "a b", "b a" }, { values(a), values(b) })
    end)
  end

  local site_of = { c = cluster, l = sites.new }
  for _, ring in ipairs { { "c", "l", "l" }, { "c", "l", "c", "l" } } do
    it("in a ring of " .. #ring .. " gets each record once", function()
      support.now = sediment.now()
      local list = {}
      for i, kind in ipairs(ring) do
        list[i] = site_of[kind] {}
        assert(list[i].topic:append("k", "v"))
      end
      for _ = 1, 2 do
        for i, site in ipairs(list) do sites.mirror(site, list[i % #list + 1], "site" .. i) end
      end
      for _, site in ipairs(list) do assert.equal(("v "):rep(#list), values(site) .. " ") end
    end)
  end

  it("gets a warning when an expiry goes to a topic that others write", function()
    local one, hub = sites.new { cleanup_policy = "compact" }, cluster()
    local function expire()
      assert(one.topic:append("k", "v", { ttl = "1m" }))
      support.now = support.now + HOUR
      assert(one.store:maintain())
      return sites.mirror(one, hub, "one").warnings
    end
    assert.same({}, expire())
    sites.mirror(sites.new { cleanup_policy = "compact" }, hub, "two")
    assert.matches("other sources write", expire()[1])
  end)

  it("gets that warning from a site that mirrors in both directions", function()
    support.now = sediment.now()
    local here, there = sites.new { key_expiry = true }, cluster {}
    assert(there.topic:append("k", "v"))
    sites.mirror(there, here, "there")
    assert(here.topic:append("own", "v", { ttl = "1m" }))
    support.now = support.now + 120000
    assert(here.store:maintain())
    assert.matches("other sources write", table.concat(sites.mirror(here, there, "here").warnings))
  end)

  local function renew_while_site_expires(config)
    support.now = sediment.now()
    config.cleanup_policy, config.key_expiry = "compact", true
    local here = sites.new(config)
    local there = cluster { cleanup_policy = "compact" }
    local function exchange()
      sites.mirror(here, there, "here")
      sites.mirror(there, here, "there")
    end
    for _, key in ipairs { "renewed", "expired", "deleted", "replaced" } do
      assert(there.topic:append(key, "old", { ttl = "1m" }))
    end
    exchange()
    exchange()
    assert(here.topic:append("deleted", nil))
    assert(here.topic:append("replaced", "own", { ttl = "1ms" }))
    support.now = support.now + 120000
    assert(there.topic:append("renewed", "new", { ttl = "1d", timestamp = support.now }))
    assert(here.store:maintain())
    exchange()
    assert.equal("renewed=old expired=old deleted=old replaced=old renewed=new "
      .. "deleted- replaced=own replaced-", support.words(there.topic:records()))
    local state = assert(here.store:table("t"))
    assert.same({ 1, "new" }, { state:count(), (state:get "renewed") })
  end

  for timestamps, config in pairs {
    ["keeps"] = {},
    ["replaces"] = { message_timestamp_type = "LogAppendTime" },
    ["limits"] = { message_timestamp_before_max_ms = 50000 },
  } do
    it("keeps a key that it has renewed while it expired at a site that " .. timestamps
      .. " timestamps", function() renew_while_site_expires(config) end)
  end

  it("passes a broker's longer retention on to a mirror's target", function()
    local target = sites.new()
    assert.same({}, sites.mirror(cluster {}, target).warnings)
    assert.equal(-1, target.topic:config()["retention.ms"])
  end)

  it("passes it on to a copy's target", function()
    local target = sites.new()
    assert.is_nil(sites.copy(cluster {}, target):find "warning")
    assert.equal(-1, target.topic:config()["retention.ms"])
  end)

  describe("between a site and a shared local target", function()
    local COMPACT = { cleanup_policy = "compact" }
    local one, middle, hub

    local function forward(id)
      sites.mirror(one, middle, id)
      return sites.mirror(middle, hub, "middle").warnings
    end

    local function begin(id, ttl)
      one, middle, hub = sites.new(COMPACT), cluster(), sites.new(COMPACT)
      assert(one.topic:append("k", "old", { ttl = ttl }))
      for i = 1, 600 do assert(one.topic:append("filler" .. i, "v")) end
      forward(id)
      assert(hub.topic:append("k", "renewed", { ttl = ttl and "1d" }))
    end

    local function value() return (assert(hub.store:table "t"):get "k") end

    for title, case in pairs {
      ["an expiry"] = { id = "one" },
      ["an expiry without a source id"] = {},
      ["an expiry whose value the target has compacted"] = { id = "one", compacts = true },
    } do
      it("does not let " .. title .. " delete a newer value", function()
        begin(case.id, "1m")
        if case.compacts then assert(hub.topic:roll() and hub.topic:compact { force = true }) end
        support.now = support.now + HOUR
        assert(one.store:maintain())
        assert.same({}, forward(case.id))
        assert.equal("renewed", value())
      end)
    end

    for title, late_ms in pairs { ["at its deadline"] = 0, ["after it"] = 1000 } do
      it("recognizes the expiry of an earlier release that is dated " .. title, function()
        begin("one", "1m")
        assert(hub.topic:roll() and hub.topic:compact { force = true })
        assert(middle.topic:append("k", nil, {
          timestamp = support.now + 60000 + late_ms, headers = { ["sediment.source"] = "one" },
        }))
        sites.mirror(middle, hub, "middle")
        assert.equal("renewed", value())
      end)
    end

    it("lets a deletion pass", function()
      begin("one", "1h")
      assert(one.topic:append("k", nil))
      assert.same({}, forward "one")
      assert.is_nil(value())
    end)

    it("is not read again for a deletion if no key has a ttl", function()
      local unmarked = require "sediment.topic.unmarked_expiries"
      local index = unmarked.index
      finally(function() unmarked.index = index end)
      rawset(unmarked, "index", function(topic, is_cluster)
        assert.is_falsy(is_cluster)
        return index(topic)
      end)
      begin "one"
      assert(one.topic:append("k", nil))
      assert.same({}, forward "one")
      assert.is_nil(value())
    end)
  end)

  describe("whose keys were placed by crc32", function()
    before_each(function() support.now = sediment.now() end)

    local function fill(site)
      for i = 1, 40 do
        local p = require("sediment.topic.partitioner").partition("crc32", "k" .. i, 4)
        assert(site.topic:append("k" .. i, "v", { partition = p }))
      end
      return site
    end

    local function warnings(...) return table.concat(sites.mirror(...).warnings) end

    it("gives a new local target that partitioner, and warns about one in use", function()
      local source, new, used = fill(cluster { partitions = 4 }), sites.new(), sites.new {
        partitions = 4,
      }
      assert.equal("", warnings(source, new, "id"))
      assert.equal("crc32", new.topic:config().partitioner)
      assert(used.topic:append("own", "v"))
      assert.matches("is murmur2, and the source's crc32", warnings(source, used, "id"))
      assert.equal("murmur2", used.topic:config().partitioner)
    end)
  end)

  it("gets warnings about its configs", function()
    local source = sites.new { cleanup_policy = "compact", key_expiry = true }
    local target =
      cluster { partitions = 2, retention_ms = HOUR, message_timestamp_type = "LogAppendTime" }
    assert.matches("places keys.*replaces timestamps.*will delete",
      table.concat(sites.mirror(source, target, "id").warnings))
    assert.matches("warning: .*does not delete them", (sites.copy(source, cluster())))
  end)
end)
