-- What deadlines and shared tables may cost: disk space, the tier and descriptors.
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local VALUE, MINUTE, TTL = ("x"):rep(1000), 60000, { ttl = "1m" }

local function tombstones(topic)
  local keys = {}
  for _, key, value, _, headers in topic:records { partition = "all" } do
    local is_marked = headers and headers[1][1] == "sediment.expired"
    if not value then keys[#keys + 1] = is_marked and key or "unmarked " .. key end
  end
  table.sort(keys)
  return keys
end

describe("on a small disk,", function()
  local directory, is_mounted, store, topic

  before_each(function()
    directory = support.foreign()
    is_mounted = disk.run(("mount -t tmpfs -o size=16m tmpfs '%s' 2>&-"):format(directory)) == 0
  end)
  after_each(function()
    support.cleanup(is_mounted and function() disk.run(("umount -l '%s'"):format(directory)) end)
  end)

  local function case(name, config, body)
    it(name, function()
      if not is_mounted then return pending "needs the right to mount" end
      config.cleanup_policy, store = "compact", support.open(directory .. "s")
      topic = assert(store:topic("t", config))
      body()
    end)
  end

  local function write(prefix, count, options)
    for i = 1, count do assert(topic:append(prefix .. i, VALUE, options)) end
  end

  local function leave_free(kb)
    disk.run(("cd '%s'; cat /dev/zero >> fill 2>&-; truncate -s -%dK fill"):format(directory, kb))
  end

  local function expire_on_full_disk()
    leave_free(0)
    support.now = support.now + MINUTE
    return assert(store:maintain())
  end

  local function assert_freed(live)
    local state = assert(store:table "t")
    assert.equal(live, state:count())
    write("new", 500)
    assert.same({}, store:verify().problems)
    return state
  end

  for name, config in pairs {
    ["one segment"] = {},
    ["many segments"] = { segment_bytes = 400000 },
    ["three partitions"] = { partitions = 3 },
  } do
    for _, options in ipairs { {}, { shared = true, ordered = true } } do
      local kind = options.shared and "an ordered table" or "a table in memory"
      case(("expired keys free %s beside %s"):format(name, kind), config, function()
        write("live", 20)
        write("k", 3000, TTL)
        local state = assert(store:table("t", options))
        expire_on_full_disk()
        assert.equal(0, store:maintain().failed)
        assert(state:update())
        assert.same({ 20, VALUE }, { state:count(), state:get "live1" })
        assert_freed(20)
      end)
    end
  end

  case("a closed table's file makes room to copy the live keys", {}, function()
    write("live", 1000)
    write("k", 3000, TTL)
    assert(store:table("t", { shared = true }):close())
    expire_on_full_disk()
    assert_freed(1000)
  end)

  for codec, live in pairs { uncompressed = 1000, zstd = 1 } do
    case("an open table releases its file: " .. codec, { compression_type = codec }, function()
      write("live", live)
      write(("k"):rep(200), 2000, TTL)
      local seen = {}
      local function on_change(key, value) seen[key] = value end
      local state = assert(store:table("t", { shared = true, on_change = on_change }))
      expire_on_full_disk()
      for _ = 1, 2 do
        assert.equal(VALUE, state:get "live1")
        assert(state:update() and store:maintain())
      end
      assert(state:update())
      assert.equal(live, state:count())
      for i = 1, live do seen["live" .. i] = seen["live" .. i] ~= VALUE or nil end
      assert.is_nil(next(seen))
      assert_freed(live)
    end)
  end

  case("expired keys free the journal of their transactions", { partitions = 8 }, function()
    local state = assert(store:table "t")
    for i = 1, 2400 do
      assert(store:transaction(function(tx) tx:put(state, "k" .. i, VALUE, TTL) end))
    end
    leave_free(0)
    for i = 1, 1000 do topic:append("more" .. i, VALUE, TTL) end
    expire_on_full_disk()
    assert.equal(0, store:maintain().failed)
    assert_freed(0)
  end)

  case("puts without room for a table keep deadlines and see other writers", {}, function()
    write("k", 2000)
    leave_free(1000)
    local state = assert(store:table("t", { shared = true }))
    assert(state:put("a", "1", TTL) and state:delete "k1")
    assert(topic:append("b", "2") and state:put("c", "3") and state:put("c", "4"))
    assert.same({ "1", "2", "4" }, { state:get "a", state:get "b", state:get "c", state:get "k1" })
    assert.same({ 2002, 2005 }, { state:count(), (state:offset()) })
    support.now = support.now + MINUTE
    assert.is_nil(state:get "a")
  end)

  case("an expired value outlasts an older one that cannot be removed", {}, function()
    write("live", 3000)
    assert(topic:roll() and topic:append("live1", "last", TTL))
    write("k", 1000, TTL)
    expire_on_full_disk()
    assert.equal("last", (select(3, topic:records { from = 3000 }())))
    assert.equal(1001, #tombstones(topic))
    assert.is_nil(assert_freed(2999):get "live1")
  end)

  case("the freed space goes to the tombstones of the removed values", {}, function()
    write("live", 1000)
    for i = 1, 500 do assert(topic:append(VALUE .. i, "", TTL)) end
    assert(topic:roll())
    write("k", 100, TTL)
    expire_on_full_disk()
    assert.equal("k99", tombstones(topic)[100])
  end)

  case("a reader that has missed a removed value is told so", {}, function()
    assert(topic:append("k1", "old"))
    local consumer = assert(store:consumer { topics = { "t" } })
    assert.equal(1, #consumer:poll())
    write("k", 1000, TTL)
    expire_on_full_disk()
    assert.equal("resync", (select(3, consumer:poll())))
  end)

  case("expiry changes no value in another partition", { partitions = 2 }, function()
    assert(topic:append("renewed", "old", { partition = 0, ttl = "1m" }))
    for _, key in ipairs { "k1", "deleted" } do assert(topic:append(key, 1, { partition = 1 })) end
    support.now = support.now + 1
    assert(topic:append("renewed", "new", { partition = 1 }))
    write("k", 1000, { partition = 0, ttl = "1m" })
    assert(topic:append("deleted", nil, { partition = 0 }))
    write("later", 10, { partition = 0, ttl = "1m" })
    expire_on_full_disk()
    assert.equal(0, store:maintain().failed)
    assert.equal("new", assert_freed(1):get "renewed")
  end)

  for name, value in pairs { retention_groups = "g", min_compaction_lag_ms = "1d" } do
    case(name .. " keeps expired values", { [name] = value }, function()
      write("k", 1000, TTL)
      assert.equal("disk_full", expire_on_full_disk().code)
      assert.equal(VALUE, (select(3, topic:records()())))
    end)
  end

  case("keys get their tombstones without room for a table", {}, function()
    write("k", 3000, TTL)
    leave_free(1000)
    support.now = support.now + MINUTE
    assert.equal(0, store:maintain().failed)
    assert.same({ 3000, -1 }, { #tombstones(topic), topic:stats().partitions[0].purge_floor })
  end)

  -- Each copy of a table touches hundreds of new pages.
  local function page_faults()
    return tonumber(disk.read "/proc/self/stat":match("%)" .. (" %S+"):rep(7) .. " (%d+)"))
  end

  for _, work in ipairs { "copy", "build" } do
    case(("puts do not repeat a %s of the table that cannot fit"):format(work), {}, function()
      write("k", 2000)
      if work == "build" then leave_free(1500) end
      local state = assert(store:table("t", { shared = true }))
      leave_free(1500)
      for i = 1, 20000 do
        if state:stats().note_code == "disk_full" then break end
        assert(state:put(i, ""))
      end
      assert.equal("disk_full", state:stats().note_code)
      local before = page_faults()
      for i = 1, 200 do assert(state:put("more" .. i, "")) end
      assert.is_true(page_faults() - before < 10000)
      assert(os.remove(directory .. "fill") and state:put("last", "1"))
      assert.equal("shared", store:table("t", { shared = true }):stats().origin)
    end)
  end
end)

describe("a ttl in a tiered topic", function()
  local directory, store, topic

  before_each(function()
    directory = support.foreign()
    store = support.open(directory .. "s", {
      options = { ["remote.storage.url"] = "file://" .. directory .. "tier" },
    })
    topic = assert(store:topic("t", {
      remote_storage_enable = true, retention_ms = -1, local_retention_bytes = 0,
    }))
  end)
  after_each(support.cleanup)

  local function evict()
    assert(topic:roll "all")
    assert.equal(0, store:maintain().failed)
    assert.equal("remote", topic:segments()[1].tier)
  end

  local function expire_without_tier()
    support.now = support.now + MINUTE
    assert(os.rename(directory .. "tier", directory .. "away"))
    assert(store:maintain())
    assert(os.rename(directory .. "away", directory .. "tier"))
    return tombstones(topic)
  end

  it("needs neither the tier nor a table, even once its record is evicted", function()
    assert(topic:append("history", VALUE))
    evict()
    assert(topic:append("a", 1, TTL) and topic:append("renewed", 1, TTL))
    assert(topic:append("b", 1, { ttl = "2m" }))
    evict()
    assert(topic:append("renewed", 2))
    evict()
    assert.same({ "a" }, expire_without_tier())
    assert.same({ "a", "b" }, expire_without_tier())
    assert.same({}, disk.list(directory .. "s", ".shared"))
    assert.same({}, store:verify().problems)
    assert(store:delete_topic "t")
    assert.same({}, disk.list(directory .. "s", ".deadlines"))
  end)

  it("keeps a program's shared table current", function()
    local state = assert(store:table("t", { shared = true }))
    assert(state:put("a", 1, TTL))
    evict()
    assert.same({ { "a" }, 0 }, { expire_without_tier(), state:count() })
  end)

  it("leaves the past unchanged with several partitions", function()
    local at = { time = support.now + 1 }
    assert(topic:alter { partitions = 2 } and topic:append("a", 1, TTL))
    assert.same({ { "a" }, "1" }, { expire_without_tier(), store:table("t", { at = at }):get "a" })
  end)

  it("forgets the key of a deleted record", function()
    assert(topic:append("ana", 1, TTL))
    evict()
    assert(topic:delete_records(1) and store:maintain())
    local file = directory .. "s/" .. disk.list(directory .. "s", ".deadlines")[1]
    assert.is_nil(disk.read(file):find "ana")
  end)

  it("hides no newer value in another partition", function()
    assert(topic:alter { partitions = 2 } and topic:append("a", 1, { partition = 0, ttl = "1m" }))
    support.now = support.now + 1
    assert(topic:append("a", 2, { partition = 1 }))
    assert.same({ { "a" }, "2" }, { expire_without_tier(), store:table("t"):get "a" })
  end)

  for problem, edit in pairs {
    outdated = function(bytes) return bytes end,
    corrupt = function(bytes) return (bytes:gsub("first", "other")) end,
  } do
    it("deletes no live key if its saved deadlines are " .. problem, function()
      assert(topic:append("other", 1) and topic:append("first", 1, TTL))
      evict()
      local file = directory .. "s/" .. disk.list(directory .. "s", ".deadlines")[1]
      local saved = disk.read(file)
      assert(topic:append("first", 2))
      evict()
      disk.write(file, edit(saved))
      assert(topic:append("local", 1, TTL))
      support.now = support.now + MINUTE
      assert.equal(0, store:maintain().failed)
      assert.same({ "local" }, tombstones(topic))
    end)
  end
end)

describe("keys expire in more topics than there are descriptors", function()
  after_each(support.cleanup)

  for name, background in pairs { ["by maintain"] = false, ["in the background"] = true } do
    it(name, function()
      local directory = support.foreign()
      disk.write(directory .. "many.lua", [[
        local background, topics = arg[1] == "true", {}
        local store = assert(require("sediment").open("s", { background = background }))
        for i = 1, 150 do topics[i] = assert(store:topic("t" .. i, {})) end
        for round = 1, 2 do
          for _, topic in ipairs(topics) do assert(topic:append("k", "v", { ttl = "1ms" })) end
          if not background then
            local report = store:maintain { now = require("sediment").now() + 1 }
            assert(report.failed == 0, report.reason)
          end
          for _, topic in ipairs(topics) do assert(topic:wait(2 * round - 1, 60000)) end
        end
        print "expired"]])
      local command = "cd '%s' && ulimit -n 128 && '%s' many.lua %s 2>&1"
      assert.equal("expired\n", scripts.shell(command:format(directory, disk.lua(), background)))
    end)
  end
end)
