-- Topics of earlier releases keep the built-in values that they had, until a default replaces them.
local disk = require "disk"
local releases = require "releases"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

local DAY = 86400000
local UNLIMITED = 2 ^ 62

-- Returns the path of a store as 0.1.0 wrote it, with two topics that set neither config.
local function old_store()
  local path = support.foreign() .. "store"
  assert.equal(0, disk.run(("mkdir -p '%s/events-0' '%s/state-0'"):format(path, path)))
  disk.write(path .. "/events-0/" .. disk.log(0), "")
  disk.write(path .. "/state-0/" .. disk.log(0), "")
  disk.write(path .. "/sediment.topics", table.concat({
    "sediment-topics 1",
    "topic events ax_TXUpySEa365P5inkzow 1 live",
    "topic state URcEHB4JReeScLqMHz6N6w 1 live",
    "  cleanup.policy compact",
    "checksum 8511fbba0fe68f9d\n",
  }, "\n"))
  return path
end

local function retention(store, name) return store:topic(name):config()["retention.ms"] end
local function lag(store, name) return store:topic(name):config()["max.compaction.lag.ms"] end

describe("a topic of an earlier release", function()
  local path
  before_each(function() path = old_store() end)
  after_each(support.cleanup)

  local function pass(defaults) assert(support.open(path, { defaults = defaults }):close()) end

  it("keeps its retention and lag, which a new topic does not get", function()
    pass {}
    local store = support.open(path)
    assert(store:topic("new", {}))
    assert.same({ 7 * DAY, -1 }, { retention(store, "events"), retention(store, "new") })
    assert.is_true(lag(store, "state") > UNLIMITED)
    assert.equal(7 * DAY, lag(store, "new"))
  end)

  for _, is_converted in ipairs { false, true } do
    local when = is_converted and "later" or "at the conversion"

    for given, expected in pairs { forever = -1, ["90d"] = 90 * DAY, ["1d"] = 7 * DAY } do
      it(("keeps no less if another program passes %s %s"):format(given, when), function()
        if is_converted then pass {} end
        pass { retention_ms = given }
        assert.equal(expected, retention(support.open(path), "events"))
      end)
    end

    it("gets the defaults that its own program passes " .. when, function()
      if is_converted then pass {} end
      local defaults = { retention_ms = "1d", max_compaction_lag_ms = "30d" }
      local store = support.open(path, { defaults = defaults })
      assert.same({ DAY, 30 * DAY }, { retention(store, "events"), lag(store, "state") })
    end)

    it("shows the default of a read-only open " .. when, function()
      if is_converted then pass {} end
      local store = support.open(path, { readonly = true, defaults = { retention_ms = "90d" } })
      assert.equal(90 * DAY, retention(store, "events"))
    end)
  end

  it("keeps its lag if another program passes a shorter one", function()
    pass { max_compaction_lag_ms = "30d" }
    assert.is_true(lag(support.open(path), "state") > UNLIMITED)
  end)

  it("gets the defaults that are set for the store", function()
    local store = support.open(path)
    assert(store:set_defaults { retention_ms = "1d", max_compaction_lag_ms = "2d" })
    assert.same({ DAY, 2 * DAY }, { retention(store, "events"), lag(store, "state") })
  end)

  it("has a lag of an hour while it has key.expiry", function()
    local store = support.open(path)
    assert(store:topic("state"):append("k", "v", { ttl = "1m" }))
    assert.equal(DAY / 24, lag(store, "state"))
    assert(store:topic("state", { key_expiry = false }))
    assert.is_true(lag(store, "state") > UNLIMITED)
  end)

  it("gets the new values when they are unset", function()
    assert(support.open(path):topic("events"):append("k", "v"))
    local output, warnings = scripts.sediment(path, "topics", "events", "--store", path,
      "--unset", "retention.ms", "--unset", "max.compaction.lag.ms")
    assert.equal("", warnings)
    assert.matches("retention.ms 604800000 -> the default", output, 1, true)
    local store = support.open(path)
    assert.same({ -1, 7 * DAY }, { retention(store, "events"), lag(store, "events") })
  end)
end)

describe("a tiered topic without a retention", function()
  local old = releases.build(releases.COMMITS["0.9.0"])
  if not old then return pending "the git history lacks release 0.9.0" end
  after_each(support.cleanup)

  local function upload(tree)
    local directory = support.foreign()
    disk.write(directory .. "write.lua", [[
      local store = assert(require("sediment").open("store", {
        background = false, options = { remote_storage_url = "file://" .. arg[1] .. "tier" },
      }))
      local topic = assert(store:topic("t", { remote_storage_enable = true }))
      assert(topic:append("k", "v") and topic:roll())
      assert(store:maintain().failed == 0 and store:close())]])
    releases.lua(tree, directory, ("write.lua '%s'"):format(directory))
    return directory, "file://" .. directory .. "tier"
  end

  it("is restored with the one that its release had built in", function()
    for tree, expected in pairs { [old] = 7 * DAY, [scripts.root] = -1 } do
      local directory, url = upload(tree)
      assert(sediment.restore(url, directory .. "new"))
      assert.equal(expected, retention(support.open(directory .. "new"), "t"))
    end
  end)

  it("gets none when the last release restores it", function()
    local directory, url = upload(scripts.root)
    disk.write(directory .. "restore.lua", [[
      assert(require("sediment").restore(arg[1], "new"))
      print(assert(require("sediment").open "new"):topic("t"):config()["retention.ms"])]])
    assert.equal("-1\n", releases.lua(old, directory, ("restore.lua '%s'"):format(url)))
  end)
end)
