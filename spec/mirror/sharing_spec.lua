-- Mirrors in both directions, and keys that expire in a target of several sources or of a copy.
local crash_points = require "sediment.base.crash_points"
local sediment = require "sediment"
local sites = require "mirror.sites"
local support = require "support"

local MINUTE = 60000
local COMPACT = { cleanup_policy = "compact" }
local mirror, words = sites.mirror, sites.words

local function value_of(site, key)
  local state = assert(site.store:table "t")
  local value = state:get(key)
  state:close()
  return value
end

local function pass(minutes, ...)
  support.now = support.now + minutes * MINUTE
  for _, site in ipairs { ... } do assert.equal(0, assert(site.store:maintain()).failed) end
end

describe("sites", function()
  before_each(function() support.now = sediment.now() - 600 * MINUTE end)
  after_each(function()
    crash_points.set("mirror.commit", nil)
    support.cleanup()
  end)

  local function ring(count)
    local list = {}
    for i = 1, count do
      list[i] = sites.new {}
      assert(list[i].topic:append("k", i))
    end
    return list
  end

  for count = 2, 3 do
    it("in a ring of " .. count .. " get each record once", function()
      local list = ring(count)
      for _ = 1, 4 do
        for i, site in ipairs(list) do
          local stats = mirror(site, list[i % count + 1], "s" .. i, { name = "out" })
          assert.same({}, stats.warnings)
        end
      end
      for _, site in ipairs(list) do assert.equal(count, site.topic:latest()) end
    end)
  end

  it("do not echo to a source that is read-only for its mirror", function()
    local a, b = (table.unpack or unpack)(ring(2))
    for _ = 1, 2 do
      mirror(a, b, "a", { source = a.path, source_options = { readonly = true } })
      mirror(b, a, "b")
    end
    assert.same({ "k=1 k=2", "k=2 k=1" }, { words(a), words(b) })
  end)

  it("in a chain forward every record, even under one id", function()
    local list = ring(4)
    for _ = 1, 2 do
      for i = 3, 1, -1 do mirror(list[i], list[i + 1], "same") end
    end
    assert.matches("own source id 'same'", mirror(list[3], list[4], "same").warnings[1])
    assert.equal("k=4 k=3 k=2 k=1", words(list[4]))
  end)

  describe("that share a topic", function()
    local one, two, hub

    before_each(function()
      one, two, hub = sites.new(COMPACT), sites.new(COMPACT), sites.new()
      assert(one.topic:append("k", "one", { ttl = "30m" }))
      assert(one.topic:append("own", "one", { ttl = "30m" }))
      mirror(one, hub, "one")
      pass(20)
      assert(two.topic:append("k", "two", { ttl = "1d" }))
    end)

    it("keep another's value when a key expires", function()
      mirror(two, hub, "two")
      pass(20, one)
      assert.same({}, mirror(one, hub, "one").warnings)
      assert.equal("k=one own=one k=two own-", words(hub))
    end)

    it("keep it if it arrives just before the expiry commits", function()
      pass(20, one)
      crash_points.set("mirror.commit", function()
        crash_points.set("mirror.commit", nil)
        mirror(two, hub, "two")
      end)
      assert.equal(0, mirror(one, hub, "one").errors)
      assert.equal("k=one own=one k=two own-", words(hub))
    end)

    it("keep it when a value arrives that has expired on the way", function()
      assert(one.topic:append("k", "late", { ttl = "1m" }))
      mirror(two, hub, "two")
      pass(5, one)
      mirror(one, hub, "one")
      assert.equal("two", value_of(hub, "k"))
    end)

    it("keep it if compaction has removed the expired value", function()
      mirror(two, hub, "two")
      pass(20, one)
      for _, site in ipairs { one, hub } do
        assert(site.topic:roll() and site.topic:compact { force = true })
      end
      assert.same({}, mirror(one, hub, "one").warnings)
      assert.equal("two", value_of(hub, "k"))
    end)

    it("still delete it on request", function()
      assert(two.topic:append("other", "two"))
      mirror(two, hub, "two")
      assert(one.topic:append("k", nil) and one.topic:append("other", nil))
      mirror(one, hub, "one")
      assert.same({}, { value_of(hub, "k"), value_of(hub, "other") })
    end)

    it("let an expiry end a value that has replaced another's", function()
      mirror(two, hub, "two")
      assert(one.topic:append("k", "live") and one.topic:append("k", "brief", { ttl = "1m" }))
      pass(5, one)
      mirror(one, hub, "one")
      assert.is_nil(value_of(hub, "k"))
    end)

    it("keep a renewal from the expiry of its old copy on the other site", function()
      mirror(one, two, "one")
      assert(one.topic:append("own", "renewed"))
      pass(20, two)
      mirror(two, one, "two")
      assert.equal("renewed", value_of(one, "own"))
    end)
  end)

  for name, send in pairs { copy = sites.copy, mirror = mirror } do
    it("delete expired values after a " .. name .. ", even to an older topic", function()
      local source, target = sites.new(COMPACT), sites.new()
      send(source, target)
      assert(source.topic:append("k", "secret", { ttl = "30m" }))
      send(source, target)
      for _ = 1, 3 do pass(61, source, target) end
      assert.same({ "k-", "k-" }, { words(source), words(target) })
    end)
  end

  describe("of a copy", function()
    local source, target

    local function begin(config)
      source, target = sites.new(config), sites.new()
      assert(source.topic:append("a", 1, { ttl = "1m" }) and source.topic:append("b", 2))
      assert.same({ "", 0 }, { sites.copy(source, target) })
      pass(2, target)
      assert(source.topic:append("c", 3))
    end

    it("resume after the target's own tombstones", function()
      begin(COMPACT)
      assert.same({ "", 0 }, { sites.copy(source, target) })
      assert.equal("a=1 b=2 a- c=3", words(target))
      pass(0, source)
      for _ = 1, 3 do
        assert.same({ "", 0 }, { sites.copy(source, target) })
        pass(61, target)
      end
      assert.equal("3", value_of(target, "c"))
    end)

    it("do so with records that have no key", function()
      begin {}
      assert(source.topic:append(nil, 4))
      assert.same({ "", 0 }, { sites.copy(source, target) })
      assert.equal("a=1 b=2 a- c=3 nil=4", words(target))
    end)

    for _, value in ipairs { "v", false } do
      it("still notice another producer's " .. (value and "value" or "tombstone"), function()
        begin(COMPACT)
        assert(target.topic:append("b", value or nil))
        assert.matches("another producer", (sites.copy(source, target, "--no-verify")))
      end)
    end

    -- The target's maintenance runs before some batches, and the copy dies before others.
    for seed = 1, 20 do
      it("lose and repeat nothing around such tombstones, seed " .. seed, function()
        local Journal = require "sediment.copy.journal"
        local Partition = require "sediment.copy.partition"
        local compare = require "sediment.copy.compare"
        local ends = require "sediment.copy.endpoint"
        local state = seed
        local function draw(n)
          state = state * 16807 % 2147483647
          return math.floor(state / 7) % n
        end
        source, target = sites.new {}, sites.new { key_expiry = true, max_message_bytes = 1000 }
        for i = 1, 60 do
          local is_deletion = draw(6) == 0
          assert(source.topic:append("k" .. draw(30), not is_deletion and i or nil,
            { ttl = not is_deletion and draw(2) == 0 and (1 + draw(9)) .. "m" or nil }))
        end
        crash_points.set("copy.batch", function()
          if draw(2) == 0 then pass(1, target) end
          if draw(5) == 0 then error("killed", 0) end
        end)
        finally(function() crash_points.set("copy.batch", nil) end)
        local from = ends.stored(source.store, source.topic, "t", source.path)
        local to = ends.stored(target.store, target.topic, "t", target.path)
        repeat
          local journal = assert(Journal.open(to))
          local partition = Partition.new(from, to, journal, 0, true, target.topic:config())
          local ok, why = pcall(function()
            partition:begin()
            while #assert(partition:step()) > 0 do pass(1, target) end
            pass(1, target)
            assert(compare.verify(partition))
          end)
          journal:close()
          assert(ok or why == "killed", why)
        until ok
        local copied = {}
        for _, record in ipairs(support.contents(target.topic, 0)) do
          local is_own = record.timestamp > support.contents(source.topic, 0)[1].timestamp
          if not is_own then copied[#copied + 1] = record end
        end
        assert.same(support.contents(source.topic, 0), copied)
      end)
    end
  end)
end)
