-- What a shared target takes for an expiry, for a deletion and for another site's record.
local disk = require "disk"
local sediment = require "sediment"
local sites = require "mirror.sites"
local support = require "support"
local unmarked = require "sediment.topic.unmarked_expiries"

local MINUTE = 60000
local COMPACT = { cleanup_policy = "compact" }
local mirror = sites.mirror

local function value_of(site, key)
  local state = assert(site.store:table "t")
  local value = state:get(key)
  state:close()
  return value
end

local function pass(minutes, site)
  support.now = support.now + minutes * MINUTE
  if site then assert.equal(0, assert(site.store:maintain()).failed) end
end

describe("a site", function()
  before_each(function() support.now = sediment.now() - 600 * MINUTE end)
  after_each(function() support.cleanup() end)

  local function sync(paris, rome)
    assert.same({}, mirror(paris, rome, "paris").warnings)
    assert.same({}, mirror(rome, paris, "rome").warnings)
  end

  for name, renew in pairs {
    ["a table"] = function(store) return assert(store:table "t"):expire("k", "1d") end,
    ["a shared table"] = function(store) return assert(store:kv "t"):expire("k", "1d") end,
    ["a transaction"] = function(store)
      local state = assert(store:kv "t")
      return store:transaction(function(tx)
        assert(tx:expire(state, "k", "2h"))
        return assert(tx:expire(state, "k", "1d"))
      end)
    end,
  } do
    it("sends back what it renews in " .. name, function()
      local paris, rome = sites.new(COMPACT), sites.new(COMPACT)
      assert(paris.topic:append("k", "ana", { ttl = "1h", headers = { trace = "7" } }))
      sync(paris, rome)
      assert(renew(rome.store))
      sync(paris, rome)
      local records = support.contents(rome.topic, 0)
      assert.same({ "trace", "7" }, records[#records].headers[1])
      pass(180, paris)
      sync(paris, rome)
      assert.same({ "ana", "ana" }, { value_of(paris, "k"), value_of(rome, "k") })
    end)
  end

  it("without key.expiry does not hide another's value with an expired one", function()
    local one = sites.new { cleanup_policy = "compact", key_expiry = false }
    local two, hub = sites.new(COMPACT), sites.new()
    assert(one.topic:append("k", "one", { ttl = "1m" }) and one.topic:append("other", nil))
    pass(2)
    assert(two.topic:append("k", "two") and two.topic:append("other", "two"))
    mirror(two, hub, "two")
    mirror(one, hub, "one")
    assert.same({ "two" }, { value_of(hub, "k"), value_of(hub, "other") })
  end)

  it("with LogAppendTime deletes another's value after its own has expired", function()
    local one = sites.new { cleanup_policy = "compact", message_timestamp_type = "LogAppendTime" }
    local two, hub = sites.new(COMPACT), sites.new()
    assert(one.topic:append("k", "one", { ttl = "1m" }) and two.topic:append("k", "two"))
    mirror(one, hub, "one")
    mirror(two, hub, "two")
    pass(2, one)
    mirror(one, hub, "one")
    assert.equal("two", value_of(hub, "k"))
    pass(10)
    assert(one.topic:append("k", nil))
    mirror(one, hub, "one")
    assert.is_nil(value_of(hub, "k"))
  end)

  local function last_headers(site)
    local records, names = support.contents(site.topic, 0), {}
    for i, header in ipairs(records[#records].headers or {}) do names[i] = header[1] end
    return table.concat(names, " ")
  end

  it("sends the header of an expiry first, through mirrors and copies", function()
    local one, hub, copy, rows = sites.new(COMPACT), sites.new(), sites.new(), sites.new()
    assert(one.topic:append('{"id":1}', '{"id":1}', { ttl = "1m" }))
    pass(2, one)
    mirror(one, hub, "one")
    assert.equal(0, select(2, sites.copy(hub, copy)))
    mirror(one, rows, nil, { changelog = "debezium", name = "rows" })
    assert.equal("sediment.expired sediment.source", last_headers(hub))
    assert.equal("sediment.expired sediment.source", last_headers(copy))
    assert.equal("sediment.expired sediment.position", last_headers(rows))
    assert.is_false(unmarked.are_possible(hub.topic, 0, 0))
  end)

  it("marks the tombstone that makes up for a missed expiry", function()
    local one, hub, copy = sites.new(COMPACT), sites.new(), sites.new()
    local function send()
      mirror(one, hub, "one")
      assert.equal(0, select(2, sites.copy(one, copy)))
    end
    assert(one.topic:append("k", "one", { ttl = "1m" }) and one.topic:append("kept", "v"))
    send()
    pass(2, one)
    for _, group in ipairs(one.store:groups()) do assert(one.store:delete_group(group)) end
    assert(one.topic:alter { delete_retention_ms = 0 } and one.topic:append("later", "v"))
    support.purge(one.topic)
    send()
    for _, site in ipairs { hub, copy } do
      local last
      for _, record in ipairs(support.contents(site.topic, 0)) do
        if record.key == "k" then last = record end
      end
      assert.equal("sediment.expired", assert(last.headers)[1][1])
    end
  end)

  it("deletes another's value with a tombstone that is dated at a deadline", function()
    local one, two, hub = sites.new(COMPACT), sites.new(COMPACT), sites.new()
    assert(one.topic:append("k", "one", { ttl = "1m" }) and two.topic:append("k", "two"))
    mirror(one, hub, "one")
    mirror(two, hub, "two")
    assert(one.topic:append("k", nil, { timestamp = support.now + MINUTE }))
    mirror(one, hub, "one")
    assert.is_nil(value_of(hub, "k"))
  end)

  describe("with the unmarked expiries of an earlier release", function()
    local old, hub

    before_each(function()
      old, hub = sites.new(COMPACT), sites.new()
      unmarked.expect(old.topic, 0)
      for _, key in ipairs { "expired", "deleted" } do
        assert(old.topic:append(key, "old", { ttl = "1m" }))
      end
    end)

    it("keeps another's value", function()
      mirror(old, hub, "old")
      assert(hub.topic:append("expired", "new") and hub.topic:append("deleted", "new"))
      assert(old.topic:append("expired", nil, { timestamp = support.now + MINUTE }))
      assert(old.topic:append("deleted", nil))
      assert.same({}, mirror(old, hub, "old").warnings)
      assert.same({ "new" }, { value_of(hub, "expired"), value_of(hub, "deleted") })
    end)

    for name, send in pairs { copy = sites.copy, mirror = mirror } do
      it("lets a queue on the target of a " .. name .. " offer only the deletion", function()
        local directory = support.foreign()
        local extract = "tar --warning=no-timestamp -xzf spec/compat/data/expiries-4.tar.gz -C '%s'"
        assert.equal(0, disk.run(extract:format(directory)))
        local released = { path = directory .. "store", name = "plain" }
        released.store = support.open(released.path)
        send(released, hub)
        local deleted = {}
        assert(assert(hub.store:queue("t", { group = "g" })):work(function(task)
          for _, record in ipairs(task.records) do
            if not record.value then table.insert(deleted, record.key) end
          end
        end, { timeout_ms = 0 }))
        assert.same({ 8, { "d" } }, { hub.topic:latest(), deleted })
      end)
    end
  end)

  it("erases a key at the other site too", function()
    local paris, rome = sites.new(COMPACT), sites.new(COMPACT)
    assert(paris.topic:append("session", "x", { ttl = "30d" }))
    assert(rome.topic:append("ana", "secret") and rome.topic:append("bo", "secret"))
    sync(paris, rome)
    assert(paris.topic:erase "ana" and paris.topic:erase "bo")
    sync(paris, rome)
    assert.same({}, { value_of(rome, "ana"), value_of(rome, "bo") })
    local again = assert(paris.topic:erase "ana")
    assert.same({ 0, 0 }, { again.records, again.tombstones })
  end)

  it("erases data that a tombstone has under the name of erase's header", function()
    local site = sites.new(COMPACT)
    assert(site.topic:append("k", nil, { headers = { ["sediment.erased"] = "secret" } }))
    assert.equal(1, assert(site.topic:erase "k").records)
    assert.is_nil(support.contents(site.topic, 0)[1].headers)
  end)

  it("deletes another's value with a tombstone that has headers, also after compaction", function()
    local paris, rome = sites.new(COMPACT), sites.new(COMPACT)
    assert(paris.topic:append("session", "x", { ttl = "30d" }) and rome.topic:append("k", "v"))
    sync(paris, rome)
    assert(paris.topic:append("k", nil, { headers = { reason = "logout" } }))
    assert(paris.topic:roll() and paris.topic:compact { force = true })
    sync(paris, rome)
    assert.is_nil(value_of(rome, "k"))
  end)
end)
