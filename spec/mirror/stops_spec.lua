-- The three cases in which a mirror stops until the option `accept` has their code.
local Connector = require "changelog.connector"
local disk = require "disk"
local scripts = require "scripts"
local sediment = require "sediment"
local sites = require "mirror.sites"
local state = require "state"
local support = require "support"

local COMPACT = { cleanup_policy = "compact" }

local function put(site, keys)
  for key in keys:gmatch "%w+" do assert(site.topic:append(key, "1")) end
  return site
end

local function contents(site)
  local values = assert(site.store:table "t")
  local text = state.contents(values)
  values:close()
  return text
end

-- Returns the code and the message of a stop, which must have written nothing to the target.
local function stop(from, to, id, options)
  local progress_topic = assert(to.store:topic "__sediment_mirrors")
  local before = { to.topic:latest(0), (progress_topic:latest(0)) }
  local code, message, logged = sites.stop(from, to, id, options)
  assert.same(before, { to.topic:latest(0), (progress_topic:latest(0)) })
  assert.not_matches("from its start", logged)
  return code, message
end

describe("a mirror", function()
  before_each(function() support.now = sediment.now() end)
  after_each(support.cleanup)

  for _, id in ipairs { false, "edge" } do
    describe(id and "with a source id" or "without a source id", function()
      local first, standby
      id = id or nil

      before_each(function()
        first, standby = put(sites.new(COMPACT), "a b"), sites.new()
        sites.mirror(first, standby, id)
      end)

      it("stops at another store, and resumes from the first", function()
        assert.matches("another store", (select(2, stop(sites.new(COMPACT), standby, id))))
        assert.same({}, sites.mirror(put(first, "c"), standby, id).warnings)
        assert.equal("a=1 b=1 c=1", sites.words(standby))
      end)

      it("stops at another store whose topic is not compacted yet", function()
        local second = put(sites.new {}, "c")
        assert.matches("another store", (select(2, stop(second, standby, id))))
      end)

      it("follows the one store that its code accepts", function()
        local second = put(sites.new(COMPACT), "c")
        local code = stop(second, standby, id)
        assert.equal(code, (stop(put(second, "d"), standby, id, { accept = "other" })))
        sites.mirror(second, standby, id, { accept = code })
        sites.mirror(put(second, "e"), standby, id)
        assert.equal("c=1 d=1 e=1", contents(standby))
        assert.not_equal(code, (stop(sites.new(COMPACT), standby, id, { accept = code })))
      end)

      it("follows a topic that was recreated in the same store", function()
        assert(first.store:delete_topic "t")
        first.topic = assert(first.store:topic("t", COMPACT))
        sites.mirror(put(first, "c"), standby, id)
        assert.equal("c=1", contents(standby))
      end)
    end)
  end

  it("continues from a store that was filled from its standby", function()
    local standby, second = sites.new(), sites.new()
    sites.mirror(put(sites.new(COMPACT), "a b"), standby)
    assert.equal(0, (select(2, sites.copy(standby, second))))
    sites.mirror(put(second, "c"), standby)
    assert.equal("a=1 b=1 c=1", sites.words(standby))
  end)

  it("stops at another store although the target has also lost records", function()
    local first, standby = put(sites.new(COMPACT), "a b"), sites.new()
    sites.mirror(first, standby)
    local function reopen(command)
      assert(standby.store:close())
      assert.equal(0, disk.run((command:gsub("@", standby.path))))
      standby.store = support.open(standby.path)
      standby.topic = assert(standby.store:topic "t")
    end
    reopen "cp -a @/t-0 @.old"
    sites.mirror(put(first, "c"), standby)
    reopen "rm -r @/t-0 && mv @.old @/t-0"
    assert.matches("another store", (select(2, stop(sites.new(COMPACT), standby))))
  end)

  it("continues from another store if it would delete nothing", function()
    local hub, unused = sites.new(), sites.new()
    sites.mirror(put(sites.new {}, "a"), hub, "edge")
    sites.mirror(put(sites.new {}, "b"), hub, "edge")
    assert.equal("a=1 b=1", sites.words(hub))
    sites.mirror(sites.new(COMPACT), unused)
    sites.mirror(put(sites.new(COMPACT), "c"), unused)
    assert.equal("c=1", sites.words(unused))
  end)

  it("continues a stream from another store into a compacted topic", function()
    local hub = sites.new(COMPACT)
    sites.mirror(put(sites.new {}, "a"), hub, "edge")
    sites.mirror(put(sites.new {}, "b"), hub, "edge")
    assert.equal("a=1 b=1", sites.words(hub))
  end)

  describe("with a new source id", function()
    local edge, hub

    before_each(function() edge, hub = put(sites.new {}, "a"), sites.new() end)

    for _, name in ipairs { false, "uplink" } do
      it("stops until the old one returns, under the name " .. tostring(name), function()
        sites.mirror(edge, hub, "one", { name = name or nil })
        local _, message = stop(put(edge, "b"), hub, "two", { name = name or nil })
        assert.matches("Use the source id 'one' again", message)
        sites.mirror(edge, hub, "one", { name = name or nil })
        assert.equal("a=1 b=1", sites.words(hub))
      end)
    end

    it("stops if another source has used that id", function()
      sites.mirror(edge, hub, "one")
      sites.mirror(put(sites.new {}, "b"), hub, "two")
      local code, message = stop(edge, hub, "two")
      assert.matches("Use the source id 'one' again", message)
      sites.mirror(edge, hub, "two", { accept = code })
      sites.mirror(edge, hub, "two")
      assert.equal("a=1 b=1 a=1", sites.words(hub))
    end)

    it("stops if the source was restored from before its first mirror", function()
      local path = support.path()
      assert(edge.store:backup(path))
      sites.mirror(put(edge, "b"), hub, "one")
      local store = support.open(path)
      local restored = { path = path, store = store, topic = assert(store:topic "t") }
      assert.matches("another source id", (select(2, stop(restored, hub, "two"))))
    end)

    it("stops if the old one has continued a plain copy", function()
      sites.copy(edge, hub)
      sites.mirror(put(edge, "b"), hub, "one")
      assert.matches("another source id", (select(2, stop(edge, hub, "two"))))
    end)

    it("continues if the source has deleted all that was sent", function()
      sites.mirror(edge, hub, "one")
      assert(put(edge, "b").topic:delete_records(1))
      sites.mirror(edge, hub, "two")
      assert.equal("a=1 b=1", sites.words(hub))
    end)

    it("sends the records again with --accept, which is needed once", function()
      sites.mirror(edge, hub, "one")
      local message, status = sites.copy(edge, hub, "--source-id", "two")
      assert.equal(1, status)
      local accept = "--accept=" .. sites.code(message)
      assert.matches("accepted that", (sites.copy(edge, hub, "--source-id", "two", accept)))
      assert.same({ "", 0 }, { sites.copy(edge, hub, "--source-id", "two") })
      assert.equal("a=1 a=1", sites.words(hub))
      assert.equal(1, (select(2, sites.copy(edge, hub, "--source-id", "three", accept))))
      assert.matches("%-%-accept needs", (select(2, scripts.sediment("/", "copy", "a", "t", "b",
        accept))))
    end)
  end)

  describe("of rows", function()
    local source, target, connector

    local function options(accept) return { changelog = "debezium", accept = accept } end
    local function mirror(accept) return sites.mirror(source, target, nil, options(accept)) end
    local function keys() return (contents(target):gsub("=%b{}", "")) end

    local function create()
      source.topic = assert(source.store:topic("t", { retention_ms = -1 }))
      connector = Connector.new(source.topic, connector and connector.ms)
    end

    local function recreate()
      assert(source.store:delete_topic "t")
      create()
    end

    local function lose(id)
      connector:put("c", id, "lost")
      assert(source.topic:delete_records(source.topic:latest(0)))
    end

    before_each(function()
      source, target, connector = sites.new(), sites.new(), nil
      create()
      connector:put("c", 1, "Ana")
    end)

    it("stops if it starts after events were deleted, until there is a snapshot", function()
      lose(2)
      assert.matches("new snapshot", (select(2, sites.stop(source, target, nil, options()))))
      recreate()
      connector:snapshot { 1, 2 }
      assert.same({}, mirror().warnings)
      assert.equal("1 2", keys())
    end)

    it("stops at each new gap", function()
      mirror()
      lose(2)
      connector:put("c", 3, "Cy")
      local code = stop(source, target, nil, options())
      assert.equal(1, mirror(code).lost)
      assert.matches("may be incomplete", mirror().warnings[1])
      assert.equal("1 3", keys())
      lose(4)
      assert.not_equal(code, (stop(source, target, nil, options(code))))
    end)

    it("stops at a gap while it runs, with the code that its next start accepts", function()
      local running = assert(sediment.mirror {
        source = source.store, target = target.store, topic = "t", changelog = "debezium",
      })
      assert(running:wait())
      lose(2)
      local _, message = running:wait()
      running:close()
      assert.equal(1, mirror(sites.code(message)).lost)
    end)

    it("stops at a recreated source until that has a snapshot", function()
      mirror()
      recreate()
      assert.matches("has no snapshot", (select(2, stop(source, target, nil, options()))))
      connector:put("c", 2, "Bo")
      assert.matches("has no snapshot", (select(2, stop(source, target, nil, options()))))
      connector:snapshot { 2, 3 }
      assert.same({}, mirror().warnings)
      assert.equal("2 3", keys())
    end)

    it("waits in the background while a recreated source is empty", function()
      mirror()
      recreate()
      local running = assert(sediment.mirror {
        source = source.store, target = target.store, topic = "t", changelog = "debezium",
      })
      assert(running:run(20))
      connector:put("c", 2, "Bo")
      assert.matches("has no snapshot", (select(2, running:run(5000))))
      running:close()
      assert.equal("1", keys())
    end)

    it("accepts two cases with one code", function()
      connector:put("c", 2, "Bo")
      sites.mirror(source, target, "one", options())
      assert(source.topic:delete_records(1))
      local code, message = stop(source, target, "two", options())
      assert.matches("deleted events.*Also.*another source id", message)
      assert.equal(1, sites.mirror(source, target, "two", options(code)).records)
    end)
  end)
end)
