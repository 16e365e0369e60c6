-- `get` and `dump --prefix` with a shared table, against the same commands reading the log.
local Random = require "lifecycle.random"
local core = require "sediment.core"
local disk = require "disk"
local errors = require "sediment.base.errors"
local lookup = require "sediment.command.keys.lookup"
local sandbox = require "deployment.sandbox"
local scripts = require "scripts"
local support = require "support"

local COMMANDS = {
  get = require "sediment.command.keys.get", dump = require "sediment.command.keys.dump",
}
local CONFIG = { cleanup_policy = "compact,delete", retention_ms = -1, delete_retention_ms = 1000 }
local ORDERED = { shared = true, ordered = true }
local SEEDS = tonumber(os.getenv "LOOKUP_SEEDS" or "8")

describe("a command that can use a shared table", function()
  local path, store, topic
  before_each(function() path, store, topic = support.begin(CONFIG) end)
  after_each(support.cleanup)

  -- Runs it in this process. Returns all that it writes and returns, and whether it used the table.
  local function run(given, may_use_table)
    local parts, used_table = {}, false
    local stdout, stderr, latest, range = io.stdout, io.stderr, lookup.latest, lookup.range
    local function observed(f)
      return function(...)
        if not may_use_table then return nil end
        local result, second = f(...)
        used_table = result ~= nil
        return result, second
      end
    end
    lookup.latest, lookup.range = observed(latest), observed(range)
    for _, name in ipairs { "stdout", "stderr" } do
      local function write(_, ...) parts[#parts + 1] = name .. table.concat { ... } end
      rawset(io, name, { write = write })
    end
    given.store, given.topic, given.quiet = path, given.topic or "t", true
    local command = COMMANDS[given.key and "get" or "dump"]
    local ok, status, message = pcall(errors.catch, command.execute, given)
    rawset(io, "stdout", stdout)
    rawset(io, "stderr", stderr)
    lookup.latest, lookup.range = latest, range
    assert(ok, status)
    return table.concat(parts) .. tostring(status or message), used_table
  end

  local function uses_table(given, context)
    local output, used_table = run(given, true)
    assert.equal(run(given, false), output, context)
    return used_table
  end

  local function both(key) return { uses_table { key = key }, (uses_table { prefix = key }) } end
  local function file() return path .. "/" .. disk.list(path, ".shared")[1] end

  local function purge()
    assert(topic:roll "all")
    support.purge(topic)
  end

  local KEYS = { "", "a", "a\0", "ab", "a\255", "b", "b\tc", "\255" }

  local function new_steps(random)
    local state
    local function any_partition() return random:int(0, topic:partitions() - 1) end
    local function append()
      local value = random:chance(0.75) and random:pick { "", "v", "\0\n\255" } .. random:int(0, 99)
      assert(topic:append(random:pick(KEYS), value or nil, {
        timestamp = random:sometimes("times", 0.5, support.now - random:int(0, 3)),
        headers = random:chance(0.2) and { { "h", "1" }, { "null" } } or nil,
        ttl = value and random:sometimes("ttl", 0.3, random:pick { "1s", "36500d" }) or nil,
        partition = random:sometimes("placed", 0.4, any_partition()),
      }))
    end
    local function update()
      state = state or assert(store:table("t", ORDERED))
      assert(state:update())
      return state
    end
    local rare = {
      function() assert(topic:alter { partitions = topic:partitions() + 1 }) end,
      function() assert(topic:roll "all" and topic:compact { force = true }) end,
      purge,
      function()
        local p = any_partition()
        assert(topic:delete_records(random:int(topic:earliest(p), topic:latest(p)), p))
      end,
      function()
        assert(store:transaction(function(tx)
          for _ = 1, 3 do tx:put(state or update(), random:pick(KEYS), "t" .. random:int(0, 9)) end
        end))
      end,
      function() assert(update():delete(random:pick(KEYS))) end,
      function()
        assert(store:close())
        store, state = support.open(path), nil
        topic = assert(store:topic "t")
      end,
      function()
        assert(store:delete_topic "t")
        topic, state = assert(store:topic("t", CONFIG)), nil
      end,
    }
    return function()
      support.now = support.now + random:int(0, 1)
      for _ = 1, random:int(0, 4) do append() end
      if random:chance(0.5) then update() end
      if random:chance(0.4) then random:among("rare", rare)() end
      if random:chance(0.5) then append() end
    end
  end

  it("prints what the log gives, in any history", function()
    local answered = { get = 0, dump = 0 }
    for seed = 1, SEEDS do
      local random = Random.new(seed)
      path, store, topic = support.begin(CONFIG)
      assert(topic:alter { partitions = random:int(1, 3) })
      local step = new_steps(random)
      for i = 1, 16 do
        step()
        local context = ("seed %d, step %d"):format(seed, i)
        for _, given in ipairs {
          { key = random:pick(KEYS), json = true }, { key = random:pick(KEYS) },
          { key = random:pick(KEYS), json = true, partition = random:int(0, topic:partitions()) },
          { prefix = "", json = true }, { prefix = random:pick(KEYS) },
        } do
          local name = given.key and "get" or "dump"
          answered[name] = answered[name] + (uses_table(given, context) and 1 or 0)
        end
      end
      support.cleanup()
    end
    assert.is_true(answered.get > SEEDS * 8 and answered.dump > SEEDS * 8)
  end)

  it("reads only the records that the file lacks, and changes nothing", function()
    local state = assert(store:table("t", ORDERED))
    for i = 1, 100 do assert(state:put("k" .. i, "old" .. i)) end
    assert(topic:roll() and state:put("k1", "applied") and topic:append("k10", "new"))
    assert(store:close())
    -- A scan would fail.
    support.damaged()
    local segment = path .. "/t-0/" .. disk.log(0)
    disk.write(segment, (disk.read(segment):gsub("old50", "bad50")))
    local before = disk.fingerprint(path)
    local function said(...) return { scripts.sediment(path, ...) } end
    assert.same({ "applied\n", "", 0 }, said("get", "t", "k1", "-q"))
    assert.same({ "k10\tnew\nk100\told100\n", "", 0 }, said("dump", "t", "--prefix", "k10", "-q"))
    assert.same({ "", "sediment get: topic 't' has no key 'x'\n", 1 }, said("get", "t", "x", "-q"))
    assert.equal(1, said("get", "t", "k1", "--history")[3])
    assert.equal(before, disk.fingerprint(path))
  end)

  it("builds no table and no tree, and leaves --at to the log", function()
    assert(topic:append("a", "1"))
    assert.same({ false, false }, both "a")
    assert.same({}, disk.list(path, ".shared"))
    assert(store:table("t", { shared = true }))
    assert.same({ true, false }, both "a")
    assert(store:table("t", ORDERED))
    assert.same({ true, true }, both "a")
    assert(topic:append("a", "2", { timestamp = support.now + 10 }))
    assert.is_false(uses_table { prefix = "a", at = { time = support.now } })
  end)

  it("finds that a key is absent from a large topic with deletions", function()
    for i = 1, 50001 do assert(topic:append(i, "v")) end
    assert(store:table("t", ORDERED):delete "7")
    for _, key in ipairs { "7", "never" } do
      assert.same({ ("topic 't' has no key '%s'"):format(key), true }, { run({ key = key }, true) })
    end
    assert(topic:append("7", "again"))
    assert.same({ "stdoutagain\n0", true }, { run({ key = "7" }, true) })
  end)

  it("ignores a file that is corrupt, truncated, copied, or of a deleted topic", function()
    assert(store:table("t", ORDERED):put("a", "first value") and store:close())
    local name = file()
    local intact = disk.read(name)
    local function replace(bytes)
      local handle = assert(io.open(name, "r+b"))
      assert(handle:write(bytes) and handle:close())
    end
    replace((intact:gsub("first value", "wrong value")))
    assert.same({ false, false }, both "a")
    replace(intact)
    assert.same({ true, true }, both "a")
    disk.write(name, intact:sub(1, 5000))
    assert.same({ false, false }, both "a")
    disk.write(name .. ".copy", intact)
    assert(os.rename(name .. ".copy", name))
    assert.same({ false, false }, both "a")
    store = support.open(path)
    assert(store:delete_topic "t" and store:topic("t", CONFIG):append("a", "second value"))
    disk.write(name, intact)
    assert.same({ false, false }, both "a")
  end)

  it("ignores a file whose last records the log has lost", function()
    assert(topic:append("a", "1") and store:close())
    disk.copy(path .. "/t-0", path .. "/../early")
    store = support.open(path)
    assert(store:table("t", ORDERED):put("a", "lost") and store:close())
    assert.equal(0, disk.run(("cd '%s' && rm -r t-0 && mv ../early t-0"):format(path)))
    assert.same({ false, false }, both "a")
  end)

  it("weighs tombstones in other partitions, whether the file keeps them or not", function()
    assert(topic:alter { partitions = 2 })
    local _, home = assert(topic:append("a", "0"))
    local state, away = assert(store:table("t", ORDERED)), 1 - home
    assert(topic:append("b", nil, { partition = 0 }) and topic:append("b", nil, { partition = 1 }))
    assert(topic:delete_records(1, home))
    assert(topic:append("a", nil, { partition = away }) and state:update())
    assert(topic:append("a", "older", { partition = home, timestamp = support.now - 1 }))
    assert.same({ true, true }, both "a")
    assert.matches("partitions 0, 1.*was deleted", (run({ key = "a" }, true)))
    assert.same({ false, true }, both "b")
    assert(state:update())
    purge()
    assert(state:update())
    assert.same({ "stdoutolder\n0", true }, { run({ key = "a" }, true) })
  end)

  it("scans if the file has missed a tombstone, or has forgotten one that may win", function()
    assert(topic:alter { partitions = 2 })
    local state = assert(store:table("t", ORDERED))
    local _, home = assert(state:put("a", "1"))
    assert(state:put("b", "1") and state:delete "a")
    assert(topic:append("a", "older", { partition = 1 - home, timestamp = support.now - 1 }))
    assert.same({ false, false }, both "a")
    assert(state:update() and topic:append("b", nil))
    assert.same({ true, true }, both "b")
    purge()
    assert.same({ false, false }, both "b")
  end)

  it("skips records without a key", function()
    local plain = assert(store:topic("plain", {}))
    assert(store:table("plain", ORDERED) and plain:append("", "1") and plain:append(nil, "2"))
    assert.is_true(uses_table { topic = "plain", key = "" })
    assert.is_true(uses_table { topic = "plain", prefix = "" })
  end)

  it("hides an open transaction", function()
    assert(store:import("tx", (support.kafka_directory "transactions")))
    assert(store:table("tx", ORDERED))
    local answered = 0
    for _, key in store:topic("tx"):records { isolation = "uncommitted" } do
      local used_table = key and uses_table { topic = "tx", key = key, json = true }
      answered = answered + (used_table and 1 or 0)
    end
    assert.is_true(answered > 0 and uses_table { topic = "tx", prefix = "", json = true })
  end)

  it("shows one moment while a writer changes the file", function()
    local state, cut, round = assert(store:table("t", ORDERED)), core.cut, 0
    local function write()
      round = round + 1
      assert(store:transaction(function(tx)
        for _, key in ipairs { "a", "b", "c", "new" .. round } do tx:put(state, key, round) end
        tx:delete(state, "new" .. round - 1)
      end))
    end
    write()
    local methods = getmetatable(state.map).__index
    local versions = methods.versions
    finally(function() methods.versions, core.cut = versions, cut end)
    methods.versions = function(map, key)
      if map ~= state.map and key == "b" then write() end
      return versions(map, key)
    end
    core.cut = function(...)
      local ends = cut(...)
      write()
      return ends
    end
    assert.same({ "stdouta\t2\nstdoutb\t2\nstdoutc\t2\nstdoutnew2\t2\n0", true },
      { run({ prefix = "" }, true) })
  end)

  it("scans if the records that the file lacks would take too much memory", function()
    assert(store:table("t", ORDERED))
    local large = ("v"):rep(900000)
    for i = 1, 10 do assert(topic:append("k" .. i, large) and topic:append("k" .. i, "v")) end
    assert.is_true(uses_table { prefix = "k" })
    for i = 1, 10 do assert(topic:append("k" .. i, large)) end
    for i = 1, 10 do assert(topic:append("k" .. i, nil)) end
    assert.is_false(uses_table { prefix = "k" })
  end)

  it("serves a read-only user, and after a reboot only from a clean file", function()
    if not sandbox.privileged then return pending "needs root" end
    local box = sandbox.new()
    local PUT = [[store = open { mode = "0644" }
      assert(store:topic("t", {}))
      assert(store:table("t", { shared = true }):put("a", "%s", { sync = true })) ]]
    local GET = [[local topic = open { readonly = true }:topic "t"
      local record = require("sediment.command.keys.lookup").latest(topic, "a")
      io.write(record and record.value or "scan")]]
    local other_boot = sandbox.mounted("cat /proc/sys/kernel/random/uuid > id && "
      .. "mount --bind id /proc/sys/kernel/random/boot_id")
    assert.equal("", box:lua(PUT:format "1"))
    assert.same({ "1", "1" }, { box:lua(GET, sandbox.user(61001)), box:lua(GET, other_boot) })
    assert.equal("", box:lua(PUT:format "2" .. "os.exit(0)"))
    assert.same({ "2", "scan" }, { box:lua(GET, sandbox.user(61001)), box:lua(GET, other_boot) })
  end)
end)
