-- What a mirror's progress saves for its stops; see write_standby.lua.
local disk = require "disk"
local sites = require "mirror.sites"
local support = require "support"

local OPTIONS = { clock = function() return 1700000000000 end }
local COMPACT = { cleanup_policy = "compact" }

local function extract(archive)
  local directory = support.foreign()
  local command = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"
  assert.equal(0, disk.run(command:format(archive, directory)))
  return function(path, name)
    return { store = support.open(directory .. path, OPTIONS), name = name }
  end
end

local function new_store(name, config)
  local site = { store = support.open(nil, OPTIONS), name = name }
  site.topic = assert(site.store:topic(name, config))
  return site
end

local function describe_fixture(archive)
  after_each(support.cleanup)

  it("knows its source from another store", function()
    local open = extract(archive)
    local standby, other = open("standby", "users"), new_store("users", COMPACT)
    assert.matches("another store", (select(2, sites.stop(other, standby))))
    assert.equal(1, sites.mirror(open("store", "users"), standby).records)
  end)

  it("knows that its source was compacted", function()
    local standby = extract(archive)("standby", "users")
    assert.matches("another store", (select(2, sites.stop(new_store("users", {}), standby))))
  end)

  it("still needs the snapshot of a recreated source", function()
    local open = extract(archive)
    local source, standby = open("store", "events"), open("standby", "events")
    local _, message = sites.stop(source, standby, nil, { changelog = "debezium" })
    assert.matches("has no snapshot", message)
  end)
end

for _, archive in ipairs(disk.fixtures "standby") do
  describe(archive, function() describe_fixture(archive) end)
end

describe("a progress without a store id", function()
  after_each(support.cleanup)

  it("adopts the present source", function()
    local hub = extract "progress-5-closed-0.9.0.tar.gz"("hub", "orders")
    local present = new_store("orders", COMPACT)
    assert(present.topic:append("o9", "9"))
    sites.mirror(present, hub, "edge")
    local _, message = sites.stop(new_store("orders", COMPACT), hub, "edge")
    assert.matches("another store", message)
  end)
end)
