-- The defaults of one program never shorten the retention of a topic that it does not open.
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local HOUR, DAY = 3600000, 86400000

describe("a program's defaults", function()
  local path
  before_each(function() path = support.path() end)
  after_each(support.cleanup)

  local function open(defaults) return support.open(path, { defaults = defaults }) end

  local function config(topic, name)
    return support.open(path, { readonly = true }):topic(topic):config()[name]
  end

  -- Another process opens the store with one default, and then a topic.
  local function side_program(name, value, topic)
    local pipe = support.start(path, ([[
      local options = { background = false, defaults = { [%q] = %q } }
      local store = assert(require("sediment").open(arg[1], options))
      assert(store:topic(%q, {}) and store:close())]]):format(name, tostring(value), topic))
    assert.equal("status 0\n", pipe:read "*a")
    pipe:close()
  end

  for name, values in pairs {
    ["retention.ms"] = { -1, HOUR },
    ["retention.bytes"] = { 5000, 0 },
    ["delete.retention.ms"] = { 9 * DAY, 0 },
    ["min.compaction.lag.ms"] = { DAY, 0 },
    ["max.compaction.lag.ms"] = { DAY, 1 },
    ["cleanup.policy"] = { "compact", "delete" },
    ["policy.script"] = { "keep", "drop" },
    ["remote.log.delete.on.disable"] = { false, true },
  } do
    local long, short = values[1], values[2]
    for _, side_first in ipairs { false, true } do
      it(("leave %s alone, side program first: %s"):format(name, side_first), function()
        for _, script in ipairs { "keep", "drop" } do
          assert(open():policy(script, "return { segment = function() end }"))
        end
        local function side() side_program(name, short, "scratch") end
        if side_first then side() end
        local application = open { [name] = long }
        assert(application:topic("ledger", {}))
        side()
        assert(application:topic("later", {}))
        assert.same({ long, long, short },
          { config("ledger", name), config("later", name), config("scratch", name) })
        assert.equal(short, application:defaults()[name])
      end)
    end
  end

  it("are applied by every process, also after a backup", function()
    local application = open()
    side_program("retention.ms", HOUR, "scratch")
    for _, name in ipairs { "ledger", "scratch" } do
      assert(application:topic(name, {}):append("k", "v"))
    end
    assert(application:backup(path .. "-copy") and application:close())
    support.now = support.now + DAY
    for _, directory in ipairs { path, path .. "-copy" } do
      local store = support.open(directory)
      assert.equal(1, store:maintain().segments)
      assert.same({ 0, 1 }, { store:topic("ledger"):earliest(), store:topic("scratch"):earliest() })
      assert.same({ value = HOUR, source = "store" },
        store:topic("scratch"):describe()["retention.ms"])
    end
  end)

  it("are not inherited through calls on the whole store", function()
    local application = open()
    assert(application:topic("ledger", {}):append("k", "v"))
    local consumer = application:consumer { group = "g", topics = { "ledger" } }
    assert(consumer:poll() and consumer:commit() and consumer:close())
    assert(application:table("ledger", { snapshot = true }):close())
    local side = open { retention_ms = HOUR }
    assert(side:stats() and side:metrics() and side:groups() and side:group "g" and side:verify())
    assert(side:topic("own", { cleanup_policy = "compact" }):erase "k")
    support.now = support.now + 2 * DAY
    assert.equal(0, side:maintain().segments)
    assert.equal(-1, config("ledger", "retention.ms"))
  end)

  it("reach an existing topic that the program reads, and return after a reset", function()
    assert(open():topic("t", {}))
    local store = open { retention_ms = HOUR }
    assert(store:table "t")
    assert.equal(HOUR, config("t", "retention.ms"))
    local topic = store:topic("t", { retention_ms = 5 })
    assert.equal("topic", topic:describe()["retention.ms"].source)
    assert(topic:alter({}, { "retention.ms" }))
    assert.equal(HOUR, config("t", "retention.ms"))
  end)

  it("reach what the process opens through a handle that has none of its own", function()
    local plain, keeper = open(), open { retention_ms = DAY }
    open { retention_ms = HOUR }
    assert(plain:topic("a", {}) and keeper:topic("b", {}))
    assert.same({ HOUR, DAY }, { config("a", "retention.ms"), config("b", "retention.ms") })
  end)

  it("of the later program decide in a topic that both open", function()
    local first = open { retention_ms = DAY }
    assert(first:topic("t", {}) and open({ retention_ms = HOUR }):topic "t" and first:topic "t")
    assert.equal(HOUR, config("t", "retention.ms"))
    open { retention_ms = 2 * DAY }
    assert.equal(2 * DAY, config("t", "retention.ms"))
  end)

  it("neither compact nor expire the later topic of a program without defaults", function()
    local plain = open()
    assert(plain:topic("earlier", {}))
    side_program("cleanup.policy", "compact", "changelog")
    assert(plain:topic("later", {}):append(nil, "v") and plain:close())
    assert.same({ "delete", "" },
      { config("earlier", "cleanup.policy"), config("later", "cleanup.policy") })
  end)

  it("keep the topics of a store that has never saved any", function()
    local store = open()
    assert(store:topic("accounts", {}):append("k", "v") and store:close())
    assert(os.remove(path .. "/sediment.control"))
    support.now = support.now + 30 * DAY
    assert.equal(0, open({ cleanup_policy = "compact" }):maintain().segments)
  end)

  it("never leave a topic with contradictory lags", function()
    assert(open({ min_compaction_lag_ms = DAY }):topic("t", {}))
    side_program("min.compaction.lag.ms", 0, "other")
    assert(open({ max_compaction_lag_ms = 10 }):topic("t"):append("k", "v"))
    assert.equal(DAY, config("t", "min.compaction.lag.ms"))
  end)

  it("yield to defaults that are set or unset for all", function()
    assert(open():topic("other", {}))
    local store = open { retention_ms = HOUR }
    assert(store:topic("mine", {}))
    assert.matches("3600000 in the topics that its program opens, otherwise %-1",
      (scripts.sediment(".", "defaults", "--store", path):gsub(",(%d)", "%1")))
    for _, ms in ipairs { DAY, 60000 } do
      scripts.sediment(".", "defaults", "--set", "retention.ms=" .. ms, "--store", path)
      assert(store:topic "mine")
      assert.same({ ms, ms }, { config("mine", "retention.ms"), config("other", "retention.ms") })
    end
    assert(open({ retention_ms = 1 }):topic "mine" and store:unset_defaults { "retention.ms" })
    assert.equal(-1, store:topic("mine"):config()["retention.ms"])
    assert.matches("^sediment%-topics 1\n", disk.read(path .. "/sediment.topics"))
  end)

  it("are set for all only if every topic stays usable", function()
    local store = open()
    assert(store:topic("t", { min_compaction_lag_ms = 1000 }))
    assert.matches("topic 't'",
      support.raised(store.set_defaults, store, { max_compaction_lag_ms = 10, segment_ms = 5 }))
    assert.matches("mss", support.raised(store.set_defaults, store, { retention_mss = 1 }))
    assert.same({}, store:defaults())
  end)
end)
