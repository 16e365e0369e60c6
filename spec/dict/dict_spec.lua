-- What resty.sediment.dict does beyond a real dict. spec/nginx/dict_spec.lua compares the two.
local Dict = require "resty.sediment.dict"
local disk = require "disk"
local sediment = require "sediment"
local support = require "support"
local suspended = require "suspended"

local function results(...) return { n = select("#", ...), ... } end

describe("a dict", function()
  local path, store, holder
  before_each(function() path, store = support.begin() end)
  after_each(function()
    if holder then holder.kill() end
    holder = nil
    support.cleanup()
  end)

  local function open(options, other) return assert(Dict.new(other or store, "t", options)) end
  local function wait(ms) support.now = support.now + ms end

  it("keeps types, flags, lists and expiry over a restart, a compaction and a rebuild", function()
    local d = open()
    local values = { "", "a:b\0", 0.1, -7, 2 ^ 53, math.huge, -math.huge, true, false }
    for i, value in ipairs(values) do assert(d:set(i, value, 100, i)) end
    assert(d:rpush("list", "1") and d:rpush("list", 2) and d:lpush("list", ""))
    support.purge(store:topic "t")
    support.now = 1700000040000
    assert(store:close())
    os.execute("rm " .. path .. "/sediment.table-*")
    d = open(nil, support.open(path))
    for i, value in ipairs(values) do assert.same({ value, i }, { d:get(i) }) end
    assert.equal(60, d:ttl(1))
    assert.same({ 3, 2, "", "1" }, { d:llen "list", d:rpop "list", d:lpop "list", d:rpop "list" })
    assert.is_nil(d:lpop "list")
  end)

  it("writes the values that docs/format.md specifies", function()
    local d = open()
    assert(d:set("s", "text") and d:set("n", 1.5, 10, 7) and d:set("b", true))
    assert(d:rpush("l", "ab") and d:rpush("l", 12))
    local state = store:table "t"
    for key in ("snbl"):gmatch "." do
      local example = "`" .. state:get(key) .. "`"
      assert.truthy(require("manual").read("docs/format.md"):find(example, 1, true), example)
    end
    assert.equal(70000, state:ttl "n")
  end)

  it("creates a compacted topic, leaves an existing one alone, and rejects others", function()
    open()
    assert.equal("compact", store:topic("t"):config()["cleanup.policy"])
    assert(store:topic("t", { segment_bytes = 1000, partitions = 3 }))
    assert(open():set("k", "v"))
    assert.equal(1000, store:topic("t"):config()["segment.bytes"])
    assert(store:topic("events", {}))
    assert.equal("policy", select(3, Dict.new(store, "events")))
  end)

  it("raises usage errors at the caller", function()
    local d = open()
    for pattern, f in pairs {
      ["#1 to 'new'"] = function() Dict.new(nil, "t") end,
      ["#2 to 'new' %(name"] = function() Dict.new(store) end,
      ["#2 to 'new'"] = function() Dict.new(store, "a/b") end,
      ["unknown option 'size'"] = function() Dict.new(store, "t", { size = 1 }) end,
      ["max_keys: 1 or more"] = function() Dict.new(store, "t", { max_keys = 0 }) end,
      ["default_ttl"] = function() Dict.new(store, "t", { default_ttl = -1 }) end,
      ["stale_ttl"] = function() Dict.new(store, "t", { stale_ttl = 0 / 0 }) end,
      ['bad "zone"'] = function() d.get "k" end,
      ['bad "exptime"'] = function() d:set("k", 1, -1) end,
      ["bad init arg"] = function() d:incr("k", 1, "x") end,
      ["expecting 3 arguments"] = function() d:lpush "k" end,
    } do
      assert.matches("dict_spec.lua:%d+: .*" .. pattern, support.raised(f))
    end
  end)

  it("serves an expired key to get_stale for stale_ttl, and then deletes it", function()
    local d = open { stale_ttl = 5 }
    assert(d:set("k", "v", 1, 3))
    wait(999)
    assert.same({ "v", 3, false }, { d:get_stale "k" })
    wait(1)
    assert.same(results(nil), results(d:get "k"))
    assert.same({ "v", 3, true }, { d:get_stale "k" })
    assert.same({ nil, "not found" }, { d:expire("k", 10) })
    wait(5000)
    assert.same(results(nil), results(d:get_stale "k"))
    assert(store:maintain())
    assert.equal(0, store:table("t"):count())
  end)

  it("flushes every key, and counts the expired ones that it frees", function()
    local d = open()
    for i = 1, 2000 do assert(d:set(i, i)) end
    assert.same({ 1024, 2000 }, { #d:get_keys(), #d:get_keys(0) })
    assert.same(results(), results(d:flush_all()))
    wait(-1000)
    assert.same({ {}, 5, nil, true }, { d:get_keys(), d:get_stale(5) })
    assert.same({ 10, 1990, 0 }, { d:flush_expired(10), d:flush_expired(), d:flush_expired() })
    assert.is_nil(d:get_stale(5))
  end)

  it("gives default_ttl to keys that are written without an exptime", function()
    local d = open { default_ttl = 30 }
    assert(d:set("a", 1) and d:add("b", 1) and d:incr("c", 1, 0) and d:rpush("d", 1))
    assert(d:set("e", 1, 0) and d:set("f", 1, 99) and d:incr("g", 1, 0, 0))
    wait(10000)
    assert(d:incr("c", 1, 0) and d:rpush("d", 1))
    for key, ttl in pairs { a = 20, b = 20, c = 20, d = 20, e = 0, f = 89, g = 0 } do
      assert.equal(ttl, d:ttl(key), key)
    end
  end)

  describe("with max_keys", function()
    it("rejects new keys, evicts none, and still updates the others", function()
      local d = open { max_keys = 3 }
      assert(d:set("s", "v") and d:set("n", 1) and d:rpush("l", 1))
      assert.same({ 3, 0 }, { d:capacity(), d:free_space() })
      local log_end = store:topic("t"):latest()
      for _, method in ipairs { "set", "safe_set", "add", "safe_add" } do
        assert.same({ false, "no memory", false }, { d[method](d, "new", 1) })
      end
      assert.same({ nil, "no memory" }, { d:incr("new", 1, 0) })
      assert.same({ nil, "no memory" }, { d:lpush("new", 1) })
      assert.same({ false, "exists", false }, { d:add("s", 1) })
      assert(d:delete "new")
      assert.equal(log_end, store:topic("t"):latest())
      assert(d:set("s", "w") and d:replace("s", "x") and d:incr("n", 1, 0) and d:rpush("l", 2))
      assert(d:delete "s" and d:set("new", 1))
    end)

    for name, ms in pairs { stale = 2000, ["due for a tombstone"] = 100000 } do
      it("makes room by removing keys that are " .. name, function()
        local d = open { max_keys = 12000 }
        for i = 1, 12000 do assert(d:set("old" .. i, i, i % 2)) end
        for i = 1, 100 do assert.is_false((d:set("new" .. i, i))) end
        wait(ms)
        for i = 1, 6000 do assert(d:set("new" .. i, i)) end
        assert.is_false((d:set("more", 1)))
        for i = 2, 12000, 2 do assert(d:get("old" .. i) == i) end
      end)
    end

    it("finds a single expired key, and has room after flush_all", function()
      local d = open { max_keys = 3000 }
      for i = 1, 3000 do assert(d:set(i, i, i <= 20 and i or 0)) end
      for i = 1, 20 do
        assert.is_false((d:set("new" .. i, i)))
        wait(1000)
        assert(d:set("new" .. i, i))
      end
      for _ = 1, 10 do assert.is_false((d:set("more", 1))) end
      d:flush_all()
      assert(d:set("more", 1))
    end)
  end)

  it("returns no memory for a value above max.message.bytes, and keeps the old one", function()
    local d = open()
    assert(d:set("k", ("x"):rep(2000000)) and d:rpush("l", 1))
    assert(store:topic("t", { max_message_bytes = 1000 }))
    assert.same({ false, "no memory", false }, { d:set("k", ("y"):rep(1000)) })
    assert.same({ nil, "no memory" }, { d:rpush("l", ("y"):rep(1000)) })
    assert.same({ 2000000, 1 }, { #d:get "k", d:llen "l" })
  end)

  it("reads records that no table has applied, also in added partitions", function()
    local d, reader = open(), open(nil, support.open(path, { readonly = true }))
    assert(d:set("n", 1))
    assert.same({ 1, 1 }, { d:get "n", reader:get "n" })
    local topic = store:topic("t", { partitions = 4 })
    wait(1)
    assert(topic:append("n", "n:0:0:5"))
    assert.same({ 5, 5, 6 }, { reader:get "n", d:get "n", d:incr("n", 1) })
    assert.matches("read%-only", (select(2, reader:set("n", 1))))
  end)

  it("starts empty when its topic is deleted", function()
    local d, other = open(), open()
    assert(d:set("k", "old"))
    assert(store:delete_topic "t")
    assert.same(results(nil), results(d:get "k"))
    assert(d:set("k", "new"))
    assert.equal("new", other:get "k")
  end)

  it("reports a value in another format, which set and delete can replace", function()
    local d, topic = open(), store:topic "t"
    for _, text in ipairs { "", "plain", "s", "s:1", "s:x:0:", "n:0:0:x", "b:0:0:1", "sx1:1:a" } do
      assert(topic:append("k", text))
      assert.same({ nil, "value was not written by a dict" }, { d:get "k" })
    end
    for _, list in ipairs { "", "1:", "2:s1:a", "1:s9:a", "1:x1:a" } do
      assert(topic:append("k", "l:0:0:" .. list))
      assert.same({ nil, "value was not written by a dict" }, { d:rpop "k" })
    end
    assert(d:set("k", 1))
    assert.equal(1, d:get "k")
  end)

  it("returns a storage failure as an error from every method", function()
    local d = open()
    assert(d:set("k", 1))
    assert(store:close())
    for method, arguments in pairs {
      get = { "k" }, get_stale = { "k" }, ttl = { "k" }, delete = { "k" }, llen = { "k" },
      lpop = { "k" }, set = { "k", 1 }, add = { "k", 1 }, replace = { "k", 1 }, incr = { "k", 1 },
      rpush = { "k", 1 }, expire = { "k", 1 }, get_keys = {}, flush_all = {}, flush_expired = {},
      free_space = {},
    } do
      local result, message = d[method](d, (table.unpack or unpack)(arguments))
      assert.falsy(result, method)
      assert.matches("closed", message)
    end
  end)

  it("reports a full disk, and every handle still reads what was acknowledged", function()
    local folder = support.path() .. "-disk"
    local mount = "mkdir '%s' && mount -t tmpfs -o size=4m tmpfs '%s' 2> /dev/null"
    local is_mounted = disk.run(mount:format(folder, folder)) == 0
    if not is_mounted then return pending "needs the right to mount" end
    finally(function() disk.run("umount -l '" .. folder .. "'") end)
    local small = support.open(folder .. "/s")
    local d, other, value = open(nil, small), open(nil, small), ("v"):rep(1000)
    disk.run("head -c 1500000 /dev/zero > '" .. folder .. "/filler'")
    local count, problem = -1, nil
    while not problem do
      count = count + 1
      problem = select(2, d:add(count + 1, value, 1000))
    end
    assert.matches("No space left", problem)
    assert.is_true(count > 100)
    for i = 1, count do assert(other:get(i) == value) end
    assert.same({ count, nil }, { #other:get_keys(0), other:get(count + 1) })
    os.remove(folder .. "/filler")
    assert(other:add(count + 1, "after"))
    assert.equal("after", d:get(count + 1))
  end)

  it("can be interrupted by another call at any point", function()
    local d, nested = open(), 0
    if jit then jit.off() jit.flush() end
    finally(function() if jit then jit.on() end end)
    for delay = 1, 1500, 3 do
      debug.sethook(function()
        debug.sethook()
        nested = nested + (d:incr("n", 1, 0) and d:delete "lock" and 1)
      end, "", delay)
      local ok = d:incr("n", 1, 0) and d:set("lock", true) and d:get "n"
      debug.sethook()
      assert(ok)
    end
    assert.is_true(nested > 100)
    assert.equal(500 + nested, d:get "n")
  end)

  it("works while a suspended process holds the table's lock", function()
    support.now = os.time() * 1000
    local d, other = open(), open()
    assert(d:set("n", 1))
    holder = suspended.in_table(path)
    assert.same({ 2, 2, 3 }, { d:incr("n", 1), other:get "n", other:incr("n", 1) })
    assert(other:set("k", "v", 100))
    assert.same({ "v", 3 }, { d:get "k", d:get "n" })
    holder.kill()
    assert.equal(4, d:incr("n", 1))
  end)

  it("expires keys by the system clock", function()
    local real = assert(sediment.open(support.path()))
    finally(function() real:close() end)
    local d = open(nil, real)
    assert(d:set("short", 1, 0.001) and d:set("long", 1, 1000))
    require("sediment.core").sleep_ms(20)
    assert.same({ nil, 1 }, { d:get "short", d:get "long" })
    assert.is_true(d:ttl "long" > 900 and d:ttl "long" < 1000)
  end)
end)
