-- A topic saves its kind, and a store its id. compat/conversion_spec.lua covers older stores.
local Dict = require "resty.sediment.dict"
local core = require "sediment.core"
local disk = require "disk"
local scripts = require "scripts"
local sites = require "mirror.sites"
local support = require "support"

local HOUR, COMPACT = 3600000, { cleanup_policy = "compact" }

describe("a topic's kind", function()
  local path, store

  before_each(function() path, store = support.begin() end)
  after_each(support.cleanup)

  local function kind(name, of) return assert((of or store):topic(name)):config().kind end

  local function command(...) return scripts.sediment(path .. "/..", ...) end

  local function load_rows(text)
    disk.write(path .. "/../rows.csv", text)
    return command("load", "t", "rows.csv", "--key", "id", "--store", "store")
  end

  it("is saved by the feature that uses the topic", function()
    assert(store:kv "kv" and Dict.new(store, "dict") and store:topic("events", {}))
    assert(store:topic("plain", COMPACT) and store:table "plain")
    assert(assert(store:queue("events", { group = "g" })):close())
    local job = assert(store:job { group = "v", views = { v = { from = "kv", map = tostring } } })
    assert(job:wait() and job:close())
    job = assert(store:job {
      group = "w", topics = { "events" }, on_record = function() end,
      windows = { minutes = { size_ms = "1m", grace_ms = 0, on_close = function() end } },
    })
    assert(job:wait() and job:close() and store:close())
    store = support.open(path, { readonly = true })
    for name, expected in pairs {
      kv = "table", dict = "dict", events = "none", plain = "none", ["events.g.state"] = "queue",
      v = "table", ["v.memo"] = "memo", minutes = "window", __consumer_offsets = "none",
    } do
      assert.equal(expected, kind(name), name)
    end
  end)

  it("is not replaced when store:kv opens a dict", function()
    assert(store:kv "t" and Dict.new(store, "t") and store:kv("t", { format = "string" }))
    assert.equal("dict", kind "t")
  end)

  it("is saved once, so that opening a table again writes no topics file", function()
    assert(store:kv "t")
    local before = disk.fingerprint(path, "sediment.control")
    assert(store:kv "t")
    assert.equal(before, disk.fingerprint(path, "sediment.control"))
  end)

  it("is table once load has filled the topic, but not after a rejected load or a put", function()
    assert(store:topic("t", COMPACT))
    support.succeeded(command("put", "t", "a", "{}", "--store", "store"))
    assert.equal(1, select(3, load_rows "id,n\nb,1\nb,2\n"))
    assert.equal("none", kind "t")
    support.succeeded(load_rows "id,n\na,1\n")
    assert.equal("table", kind "t")
  end)

  it("outlasts apply --reset, and is cleared by topics --unset", function()
    assert(store:kv "t")
    disk.write(path .. "/../t.lua", 'return { topics = { t = { cleanup_policy = "compact" } } }')
    assert.not_matches("kind", (support.succeeded(command("apply", "t.lua", "--reset",
      "--store", "store"))))
    assert.equal("table", kind "t")
    support.succeeded(command("topics", "t", "--unset", "kind", "--store", "store"))
    assert.equal("none", kind "t")
  end)

  it("is neither a default nor any other word", function()
    assert.matches("no default", support.raised(store.set_defaults, store, { kind = "table" }))
    assert.matches("config 'kind'", support.raised(store.topic, store, "t", { kind = "kv" }))
  end)

  for title, transfer in pairs {
    backup = function(to) assert(to.store:close() and store:backup(to.path .. ".backup")) end,
    copy = function(to) assert.equal(0, select(2, sites.copy({ path = path }, to))) end,
    mirror = function(to) sites.mirror({ store = store }, to) end,
  } do
    it("is kept by a " .. title, function()
      assert(assert(Dict.new(store, "t")):set("a", "1"))
      local to = sites.new()
      transfer(to)
      assert.equal("dict", kind("t", support.open(to.topic and to.path or to.path .. ".backup")))
    end)
  end

  it("is not kept by a mirror that turns compaction off, to keep a table's history", function()
    assert(assert(store:kv "t"):put("a", "1"))
    local to = sites.new()
    local config = { cleanup_policy = "delete", retention_ms = -1 }
    sites.mirror({ store = store }, to, nil, { config = config })
    assert.equal("none", kind("t", to.store))
  end)

  it("is lost by a table or a dict whose compaction is turned off", function()
    assert(store:kv "kv" and Dict.new(store, "dict"))
    for _, name in ipairs { "kv", "dict" } do
      assert(store:topic(name):alter { cleanup_policy = "delete" })
      assert.equal("none", kind(name))
    end
  end)

  describe("makes a tombstone wait for a group", function()
    local function outlasts_two_days(config)
      local topic = assert(store:topic("t", config))
      assert(topic:append("a", "1"))
      local consumer = assert(store:consumer { group = "g", topics = { "t" } })
      assert(consumer:poll() and consumer:commit() and consumer:close())
      assert(topic:append("a", nil) and topic:append("b", "1") and topic:roll())
      for _ = 1, 2 do
        assert(topic:compact { force = true })
        support.now = support.now + 48 * HOUR
      end
      return support.words(topic:records()) == "a- b=1"
    end

    it("in a topic that store:kv did not create", function()
      assert(store:topic("t", COMPACT) and store:kv "t")
      assert.is_true(outlasts_two_days {})
    end)

    it("unless delete.retention.ms is below an hour, even by a default", function()
      assert(store:set_defaults { delete_retention_ms = HOUR - 1 })
      assert.is_false(outlasts_two_days { cleanup_policy = "compact", kind = "table" })
    end)

    it("which the configs of a kv alone do not", function()
      assert.is_false(outlasts_two_days(core.kv_configs()))
    end)
  end)
end)

describe("a store's id", function()
  after_each(support.cleanup)

  it("is saved by the first open, and shared only with backups", function()
    local path, store = support.begin()
    local id = core.store_id(store)
    assert.equal(id, core.store_id(support.open(path, { readonly = true })))
    assert(store:topic("t", {}) and store:backup(path .. ".backup"))
    assert(store:delete_topic "t" and store:close())
    assert.equal(id, core.store_id(support.open(path)))
    assert.equal(id, core.store_id(support.open(path .. ".backup")))
    assert.not_equal(id, core.store_id(support.open()))
  end)
end)
