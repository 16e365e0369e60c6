-- store.max.bytes: who sets it, what it counts, and what says that it cannot be reached.
local core = require "sediment.core"
local disk = require "disk"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

local SEGMENT = 100000
local VALUE = ("x"):rep(SEGMENT - 1000) -- Each record fills a segment.

local function filled(store, name, config)
  config.segment_bytes = SEGMENT
  local topic = assert(store:topic(name, config))
  for _ = 1, 10 do
    support.now = support.now + 1
    assert(topic:append("k", VALUE))
  end
  assert(topic:flush())
  return topic
end

--- Sets the limit to the store's size, less about that many segments.
local function limit_below(store, segments)
  assert(store:set_defaults { store_max_bytes = "1000GB" } and store:maintain())
  local limit = core.limit_plan(store).used - segments * SEGMENT + SEGMENT / 2
  assert(store:set_defaults { store_max_bytes = limit })
end

describe("store.max.bytes", function()
  after_each(support.cleanup)

  it("is set only as a default of the store", function()
    local path, store, topic = support.begin {}
    local limit, other = { store_max_bytes = 1 }, support.path()
    for _, message in ipairs {
      support.raised(store.topic, store, "u", limit),
      support.raised(topic.alter, topic, limit),
      support.raised(sediment.open, other, { defaults = limit }),
      support.raised(sediment.open, path, { options = limit }),
    } do
      assert.matches("store:set_defaults", message)
    end
    assert.is_false(disk.exists(other))
    assert(store:set_defaults(limit))
    assert.equal(1, store:defaults()["store.max.bytes"])
    assert.is_nil(topic:config()["store.max.bytes"])
    assert(store:unset_defaults { "store.max.bytes" })
    assert.is_false(core.limit_plan(store))
  end)

  it("does not count foreign or temporary files", function()
    local path, store = support.begin()
    local topic = filled(store, "t", { retention_bytes = "1GB" })
    limit_below(store, 0)
    for _, name in ipairs { "notes", "sediment.topics.orig", "sediment.topics.tmp", "t-0/notes",
      "t-0/" .. disk.log(0) .. ".cleaned", "t-0/" .. disk.log(0) .. ".bak" } do
      disk.write(path .. "/" .. name, VALUE)
    end
    assert.equal(0, store:maintain().failed)
    assert.equal(0, topic:earliest())
  end)

  it("enrolls by a default, but not by a size that means no limit", function()
    local store = support.open()
    local huge, plain = filled(store, "huge", { retention_bytes = 2 ^ 60 }), filled(store, "t", {})
    assert(store:set_defaults { retention_bytes = "1GB" })
    limit_below(store, 3)
    assert.equal(3, store:maintain().segments)
    assert.same({ 0, 3 }, { huge:earliest(), plain:earliest() })
  end)

  it("takes nothing from a topic whose script fails", function()
    local store = support.open()
    assert(store:policy("bad", 'return { segment = function() error "no" end }'))
    local bad = filled(store, "bad", { retention_bytes = "1GB", policy_script = "bad" })
    local other = filled(store, "t", { retention_bytes = "1GB" })
    limit_below(store, 2)
    assert(store:maintain())
    assert.same({ 0, 2 }, { bad:earliest(), other:earliest() })
  end)

  it("plans on a read-only store, after what retention would delete", function()
    local path, store = support.begin()
    filled(store, "t", { retention_bytes = "1GB" })
    filled(store, "aged", { retention_ms = "1d" })
    limit_below(store, 5)
    assert(store:close())
    local before = disk.fingerprint(path)
    local plan = core.limit_plan(support.open(path, { readonly = true }), {
      starts = { aged = { [0] = 2 }, t = { [0] = 1 } },
    })
    local cut = plan.cuts[1]
    assert.same({ "t", 1, 3, 2 }, { cut.topic, cut.from, cut.before, cut.records })
    assert.equal(before, disk.fingerprint(path))
  end)

  it("is reported while it cannot be reached, and no longer", function()
    support.now = sediment.now()
    local path, store = support.begin()
    local audit = filled(store, "audit", {})
    limit_below(store, 3)
    local function places()
      local directory = support.foreign()
      local _, warning = scripts.sediment(directory, "topics", "--store", path)
      local page = scripts.sediment(directory, "report", "-o", "-", "-q", "--store", path)
      local metrics = assert(store:metrics())
      return {
        warning:find "store.max.bytes.*not enrolled: audit" ~= nil,
        page:find "not enrolled: audit" ~= nil,
        metrics:find "\nsediment_store_limit_unreachable 1" ~= nil,
        metrics:find 'sediment_store_limit_unenrolled{topic="audit"} 1' ~= nil,
      }
    end
    assert.matches("store.max.bytes.*not enrolled: audit", store:maintain().reason)
    assert.equal(0, audit:earliest())
    assert.same({ true, true, true, true }, places())
    assert(audit:alter { retention_bytes = "1GB" })
    assert.same({ false, false, false, false }, places())
    assert.equal(0, store:maintain().failed)
  end)

  local function eventually(holds)
    for _ = 1, 600 do
      if holds() then return true end
      disk.run "sleep 0.05"
    end
    return false
  end

  it("is kept between retention checks by background work, as retention.bytes is", function()
    local store = assert(sediment.open(support.path()))
    finally(function() store:close() end)
    local small = assert(store:topic("small", { retention_bytes = "2MB" }))
    for _ = 1, 80 do assert(small:append(nil, VALUE)) end
    assert.is_true(eventually(function() return small:stats().partitions[0].size < 3.2e6 end))
    assert(store:set_defaults { store_max_bytes = "16MB" })
    local large = assert(store:topic("large", { retention_bytes = "1GB" }))
    for _ = 1, 200 do assert(large:append(nil, VALUE)) end
    assert.is_true(eventually(function() return core.limit_plan(store).used <= 16.5e6 end))
  end)
end)
