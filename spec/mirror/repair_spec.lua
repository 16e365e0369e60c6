-- What a mirror repairs, retains or reports when a side has lost records or began as a copy.
local disk = require "disk"
local sediment = require "sediment"
local sites = require "mirror.sites"
local support = require "support"

local DAY, COMPACT = 86400000, { cleanup_policy = "compact" }
local words = sites.words

local function put(site, text, options)
  support.now = support.now + 1
  for key, value in text:gmatch "(%w+)[=-](%w*)" do
    assert(site.topic:append(key, value ~= "" and value or nil, options))
  end
end

local function state(site)
  local values, list = assert(site.store:table "t"), {}
  for key, value in values:pairs() do list[#list + 1] = key .. "=" .. value end
  values:close()
  table.sort(list)
  return table.concat(list, " ")
end

-- Returns the warnings as one text.
local function send(from, to, id, options)
  return table.concat(sites.mirror(from, to, id, options).warnings, "\n")
end

local function purge(site)
  for _ = 1, 3 do
    assert(site.topic:roll() and site.topic:compact())
    support.now = support.now + DAY
  end
end

local function reopen(site, command)
  assert(site.store:close())
  assert.equal(0, disk.run((command:gsub("@", site.path))))
  site.store = support.open(site.path)
  site.topic = assert(site.store:topic "t")
end

local function snapshot(site) reopen(site, "cp -a '@' '@.old'") end
local function roll_back(site) reopen(site, "rm -r '@' && mv '@.old' '@'") end

local function recreate(site, config)
  assert(site.store:delete_topic "t")
  site.topic = assert(site.store:topic("t", config))
end

describe("a mirror", function()
  before_each(function() support.now = sediment.now() end)
  after_each(support.cleanup)

  describe("into a shared, compacted topic", function()
    local one, two, hub

    before_each(function()
      one, two, hub = sites.new(COMPACT), sites.new(COMPACT), sites.new()
      put(one, "price=old user=ana")
      send(one, hub, "one")
      put(two, "price=new user-")
      send(two, hub, "two")
    end)

    it("resumes silently after another source's deletion was purged", function()
      purge(hub)
      local stats, logged = sites.mirror(one, hub, "one")
      assert.same({ 2, "", "price=new" }, { stats.records, logged, state(hub) })
    end)

    it("does not undo later writes of others when it sends its source again", function()
      snapshot(one)
      put(one, "undone=1")
      send(one, hub, "one")
      roll_back(one)
      put(one, "other=1")
      assert.matches("deleted in topic 't' of the target too", send(one, hub, "one"))
      assert.equal("other=1 price=new", state(hub))
    end)

    it("warns instead of reviving keys that others may have deleted", function()
      purge(hub)
      put(one, "tick=1")
      send(one, hub, "one")
      put(one, "tick=2")
      purge(one)
      assert.matches("lacks 1 keys", send(one, hub, "one"))
      assert.equal("price=new tick=2", state(hub))
    end)
  end)

  describe("whose source was rolled back and compacted", function()
    local changes = {
      ["a longer ttl"] = function(site) put(site, "k7=1", { ttl = "30d" }) end,
      ["a write over another source's"] = function(site) put(site, "k8=new") end,
    }
    for title, change in pairs(changes) do
      it("sends " .. title .. ", also after a dead letter", function()
        local edge, other = sites.new(COMPACT), sites.new(COMPACT)
        local hub = sites.new { cleanup_policy = "compact", max_message_bytes = 1000 }
        local function mirror() return send(edge, hub, "edge", { dead_letter = "dead" }) end
        put(edge, "large=" .. ("x"):rep(2000))
        for i = 1, 100 do put(edge, "k" .. i .. "=1") end
        mirror()
        put(other, "k8=other")
        send(other, hub, "other")
        snapshot(edge)
        put(edge, "tick=1 tick=2")
        mirror()
        roll_back(edge)
        support.now = support.now + 60000
        change(edge)
        put(edge, "tick=3 tick=4")
        assert(edge.topic:roll() and edge.topic:compact())
        mirror()
        local ours, theirs = assert(edge.store:table "t"), assert(hub.store:table "t")
        assert.equal(ours:ttl "k7", theirs:ttl "k7")
        assert.equal(ours:get "k8" == "new" and "new" or "other", theirs:get "k8")
      end)
    end
  end)

  describe("of a cloned store", function()
    local edge, hub

    local function clone()
      snapshot(edge)
      local site = { path = edge.path .. ".old" }
      site.store = support.open(site.path)
      site.topic = assert(site.store:topic "t")
      return site
    end

    before_each(function()
      edge, hub = sites.new(COMPACT), sites.new()
      put(edge, "a=old b=old")
      send(edge, hub, "edge")
    end)

    it("delivers the later records of its original", function()
      local standby = clone()
      put(edge, "c=1")
      send(edge, hub, "edge")
      send(hub, standby, "hub")
      assert.equal("a=old b=old c=1", state(standby))
    end)

    it("does not undo later writes under its new id", function()
      local second = clone()
      put(edge, "a=new b-")
      send(edge, hub, "edge")
      sites.accept(second, hub, "second")
      assert.equal("a=new", state(hub))
    end)

    it("deletes the keys that the original has lost since", function()
      put(edge, "c=1")
      local standby = clone()
      put(edge, "a- d=1")
      purge(edge)
      assert.equal("", send(edge, standby, "one"))
      assert.equal("b=old c=1 d=1", state(standby))
    end)

    it("warns if cleaning has left nothing to compare", function()
      local standby = clone()
      put(edge, "a- b=new")
      purge(edge)
      assert.matches("may be a backup", send(edge, standby, "one"))
    end)

    it("does not return the backup's records once the original has replaced them", function()
      local standby = clone()
      send(edge, standby, "one")
      put(edge, "a=new b-")
      send(edge, standby, "one")
      purge(edge)
      assert.equal("", send(standby, edge, "two"))
      assert.equal("a=new", state(edge))
    end)

    it("exchanges only what the two have written since", function()
      local second = clone()
      put(edge, "a=new")
      put(second, "c=1")
      for _ = 1, 2 do
        send(edge, second, "one")
        send(second, edge, "two")
      end
      assert.same({ "a=old b=old a=new c=1", "a=old b=old c=1 a=new" },
        { words(edge), words(second) })
    end)
  end)

  it("forwards the records of an id that a later link of its chain has too", function()
    local a, b, c, d = sites.new {}, sites.new(), sites.new(), sites.new()
    for i = 1, 2 do
      put(a, "k=" .. i)
      send(a, b, "uplink")
      send(b, c, "middle")
      send(c, d, "uplink")
    end
    assert.equal("k=1 k=2", words(d))
  end)

  it("warns when two compacted sources take turns under one id", function()
    local one, two, hub = sites.new(COMPACT), sites.new(COMPACT), sites.new()
    local function accept(site) return table.concat(sites.accept(site, hub, "edge").warnings) end
    put(one, "a=1")
    put(two, "b=1")
    assert.equal("", send(one, hub, "edge"))
    assert.matches("lacks keys that were mirrored", accept(two))
    assert.matches("taken this source id back", accept(one))
  end)

  it("sends a renewal again although the target has expired the earlier value", function()
    local edge, hub = sites.new(COMPACT), sites.new()
    put(edge, "ana=first", { ttl = "1h" })
    snapshot(edge)
    put(edge, "x=1")
    send(edge, hub, "edge")
    roll_back(edge)
    put(edge, "ana=renewed", { ttl = "30d" })
    support.now = support.now + DAY
    assert(hub.store:maintain())
    send(edge, hub, "edge")
    assert.equal("ana=renewed", state(hub))
  end)

  it("deletes a key whose tombstone was purged before compaction was turned off", function()
    local edge, hub = sites.new(COMPACT), sites.new()
    put(edge, "a=1 b=1")
    send(edge, hub)
    put(edge, "a- c=1")
    purge(edge)
    assert(edge.topic:alter { cleanup_policy = "delete", retention_ms = -1 })
    send(edge, hub)
    assert.equal("b=1 c=1", state(hub))
  end)

  describe("between two sites", function()
    local paris, rome

    local function exchange(id)
      return send(paris, rome, id or "paris") .. send(rome, paris, "rome")
    end

    before_each(function()
      paris, rome = sites.new(COMPACT), sites.new()
      put(paris, "ana=old bob=old")
    end)

    it("does not return the records of a plain copy", function()
      sites.copy(paris, rome)
      put(paris, "ana=new bob-")
      put(rome, "cat=1")
      assert.equal("", exchange() .. exchange())
      assert.same({ "ana=old bob=old ana=new bob- cat=1", "ana=old bob=old cat=1 ana=new bob-" },
        { words(paris), words(rome) })
    end)

    it("does not return the records of a retired mirror", function()
      send(paris, rome, "paris")
      assert(paris.store:delete_group "paris")
      send(rome, paris, "rome")
      assert.equal("ana=old bob=old", words(paris))
    end)

    it("stops before it returns the records of a mirror without an id", function()
      send(paris, rome)
      assert.error_matches(function() send(rome, paris, "rome") end, "without a source id")
      assert.equal("ana=old bob=old", words(paris))
    end)

    it("keeps the other site's later writes after a rollback", function()
      exchange()
      put(rome, "ana=new bob-")
      exchange()
      snapshot(paris)
      put(paris, "cat=1")
      exchange()
      roll_back(paris)
      assert.matches("the sites differ", exchange())
      assert.same({ "ana=new", "ana=new cat=1" }, { state(paris), state(rome) })
    end)

    it("keeps the only copy of a rebuilt site's keys, which a new id brings back", function()
      exchange()
      recreate(paris, COMPACT)
      assert.matches("the sites differ", exchange())
      recreate(paris, COMPACT)
      assert.equal("", exchange "paris-2")
      assert.same({ "ana=old bob=old", "ana=old bob=old" }, { state(paris), state(rome) })
    end)

    it("is silent about writes in turn, whatever the clocks say", function()
      exchange()
      for i = 1, 3 do
        put(rome, "ana=rome" .. i, { timestamp = support.now - 60000 })
        assert.equal("", exchange())
        put(paris, "ana=paris" .. i)
        assert.equal("", exchange())
      end
    end)

    for _, policy in ipairs { "compact", "delete" } do
      it("skips a record that is republished with its header: " .. policy, function()
        assert(paris.topic:alter { cleanup_policy = policy })
        exchange()
        put(rome, "ana=again", { headers = { ["sediment.source"] = "paris" } })
        assert.same({ "", "ana=old bob=old" }, { exchange(), words(paris) })
      end)

      it("is silent about echoes that their site has cleaned away: " .. policy, function()
        assert(paris.topic:alter { cleanup_policy = policy })
        send(paris, rome, "paris")
        put(paris, "ana=new bob-")
        if policy == "compact" then purge(paris) else assert(paris.topic:delete_records(2)) end
        assert.equal("", send(rome, paris, "rome"))
      end)
    end

    it("warns of a missed deletion of the other site's key", function()
      exchange()
      put(rome, "bob- cat=1")
      purge(rome)
      assert.matches("has 1 keys that the source has received", exchange())
    end)
  end)

  describe("that continues from a plain copy", function()
    it("deletes a copied key whose tombstone it has missed", function()
      local edge, hub = sites.new(COMPACT), sites.new()
      put(edge, "a=1 b=1")
      sites.copy(edge, hub)
      put(hub, "own=1")
      send(edge, hub, "edge")
      put(edge, "a- c=1")
      purge(edge)
      assert.equal("", send(edge, hub, "edge"))
      assert.equal("b=1 c=1 own=1", state(hub))
    end)

    it("replaces a copied value by one that has expired since", function()
      local edge, hub = sites.new(COMPACT), sites.new()
      put(edge, "a=1")
      sites.copy(edge, hub)
      send(edge, hub, "edge")
      put(edge, "a=2", { ttl = "1m" })
      support.now = support.now + DAY
      send(edge, hub, "edge")
      assert.equal("", state(hub))
    end)

    it("lets a second source join", function()
      local one, two, hub = sites.new {}, sites.new {}, sites.new()
      put(one, "a=1 a=2")
      put(two, "b=1")
      sites.copy(one, hub)
      assert.equal("", send(two, hub, "two") .. send(one, hub, "one"))
      assert.equal("a=1 a=2 b=1", words(hub))
    end)
  end)

  describe("reports", function()
    local edge, hub

    before_each(function()
      edge, hub = sites.new {}, sites.new()
      put(edge, "a=1 b=1 c=1")
    end)

    it("records that neither a deleted target nor the source has", function()
      send(edge, hub, "edge")
      assert(edge.topic:delete_records(2) and hub.store:delete_topic "t")
      local stats = sites.mirror(edge, hub, "edge")
      assert.same({ 2, "c=1" }, { stats.lost, words(hub) })
      assert.matches("was deleted", stats.warnings[1])
    end)

    it("that its progress is gone", function()
      send(edge, hub, "edge")
      assert(hub.store:delete_topic "__sediment_mirrors")
      assert.matches("no progress of this mirror", send(edge, hub, "edge"))
    end)

    it("that a mirror without an id has already sent its source", function()
      send(edge, hub)
      assert.error_matches(function() send(edge, hub, "edge") end, "without a source id")
    end)

    it("another producer in its own topic", function()
      send(edge, hub)
      put(hub, "a=local")
      put(edge, "d=1")
      assert.matches("another producer", send(edge, hub))
    end)

    it("a second target under its name", function()
      send(edge, hub, "edge")
      assert.matches("had another target", send(edge, sites.new(), "edge"))
    end)

    it("records that have reached a standby through its hub", function()
      local standby = sites.new()
      send(edge, hub, "edge")
      send(hub, standby, "hub")
      assert.matches("with its id", send(edge, standby, "edge", { name = "failover" }))
    end)

    for _, role in ipairs { "source", "target" } do
      it("that the directory of its " .. role .. " was replaced", function()
        local options = { source = edge.path, target = hub.path, topic = "t" }
        local mirror = assert(sediment.mirror(options))
        finally(function() mirror:close() end)
        assert(mirror:wait(60000))
        local path = role == "source" and edge.path or hub.path
        assert.equal(0, disk.run(("mv '@' '@.old' && cp -a '@.old' '@'"):gsub("@", path) .. ""))
        assert.equal("io", select(3, mirror:wait(60000)))
        assert.equal("failed", mirror:stats().state)
      end)
    end

    it("records that take two paths", function()
      local middle = sites.new()
      send(edge, hub, "edge", { name = "direct" })
      send(edge, middle, "edge")
      assert.matches("'edge' arrive in the target twice", send(middle, hub, "middle"))
    end)

    it("records that the target will delete at once", function()
      assert(edge.store:topic("t", { retention_ms = "7d", cleanup_policy = "delete" }))
      put(edge, "d=1", { timestamp = support.now - 8 * DAY })
      assert.matches("older than the target's retention.ms", send(edge, hub))
    end)
  end)
end)
