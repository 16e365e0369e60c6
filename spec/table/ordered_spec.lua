local disk = require "disk"
local of = require "state"
local sediment = require "sediment"
local support = require "support"
local suspended = require "suspended"

local keys, put, raised = require("ordered").keys, of.put, support.raised

describe("an ordered table", function()
  local path, store, topic
  before_each(function() path, store, topic = of.begin() end)
  after_each(support.cleanup)

  local function open(options, from)
    options = options or {}
    options.shared, options.ordered = true, true
    return assert((from or store):table("t", options))
  end
  local function open_plain() return assert(store:table("t", { shared = true })) end
  local function open_readonly() return open(nil, support.open(path, { readonly = true })) end
  local function file() return path .. "/" .. of.snapshots(path)[1] end

  local function name(i) return ("k%05d"):format(i) end
  local function fill(count, value)
    local all = {}
    for i = 1, count do all[i] = assert(topic:append(name(i), value)) and name(i) end
    return table.concat(all, " ")
  end

  it("selects by prefix, bounds, direction and limit", function()
    put(topic, "b2=1 a=1 c=1 b1=1 b=1 b3=1")
    local state = open()
    for expected, options in pairs {
      ["a b b1 b2 b3 c"] = {},
      ["b b1 b2 b3"] = { prefix = "b" },
      ["b1 b2"] = { from = "b1", to = "b3" },
      ["b2 b1"] = { from = "b1", to = "b3", reverse = true },
      ["b2 b3"] = { prefix = "b", after = "b1" },
      ["b1 b"] = { prefix = "b", after = "b2", reverse = true },
      ["b3 b2"] = { prefix = "b", after = "z", reverse = true, limit = 2 },
      ["b3 c"] = { from = "b2", after = "b2" },
      [""] = { limit = 0 },
    } do
      assert.equal(expected, keys(state:range(options)))
    end
    assert.equal("", keys(state:range { from = "c", to = "a" }))
    assert.equal("b b1 b2 b3", keys(state:pairs { prefix = "b" }))
    assert.same({ { "b3", "1" }, { "c", "1" } }, { { state:floor "bz" }, { state:ceiling "bz" } })
    assert.same({ "b", "b" }, { (state:floor "b"), (state:ceiling "b") })
    assert.same({}, { state:floor(5), state:ceiling "d" })
  end)

  it("orders any bytes, and keys and values of any size", function()
    local long = ("a"):rep(70000)
    local all = { "", "\0", "a", "a\0", long .. 1, long .. 2, "a\255", "a\255\255", "b", "\255" }
    local state = open()
    for i = #all, 1, -1 do assert(state:put(all[i], all[i]:rep(3))) end
    local count = 0
    for key, value in state:range() do
      count = count + 1
      assert.is_true(key == all[count] and value == key:rep(3))
    end
    assert.equal(#all, count)
    assert.equal("a\255\255 a\255", keys(state:range { prefix = "a\255", reverse = true }))
    assert.equal("\255", keys(state:range { prefix = "\255" }))
    assert.same({ "", "\0" }, { (state:floor ""), (state:range { after = "" }()) })
    assert.is_true(state:ceiling(long .. "10") == long .. "2")
  end)

  it("reports usage errors at the caller", function()
    local state, plain, memory = open(), open_plain(), store:table "t"
    for pattern, call in pairs {
      ["unknown option 'start'"] = function() state:range { start = "a" } end,
      ["from: string expected"] = function() state:range { from = 1 } end,
      ["limit: an integer of 0 or more"] = function() state:range { limit = -1 } end,
      ["reverse: boolean expected"] = function() state:range { reverse = "yes" } end,
      ["table of options expected"] = function() state:range "a" end,
      ["bad argument #1 to 'floor'"] = function() state:floor() end,
      ["call it with ':'"] = function() state.ceiling "a" end,
      ["range: the table t is not ordered"] = function() plain:range() end,
      ["floor: the table t is not ordered"] = function() memory:floor "a" end,
      ["ordered requires the shared option"] = function() store:table("t", { ordered = true }) end,
    } do
      assert.matches("ordered_spec.lua:%d+: .*" .. pattern, raised(call))
    end
    assert(state:put("a", "1") and state:put("b", "1"))
    assert.matches("ordered_spec.lua:%d+: use after close", raised(function()
      for _ in state:range() do state:close() end
    end))
  end)

  it("skips expired keys and those that decode to nil, outside the limit", function()
    put(topic, "a=x b=2 d=x e=5")
    local state = open { decode = tonumber }
    assert(state:put("c", "3", { ttl = "1s" }))
    local reader = open({ decode = tonumber }, support.open(path, { readonly = true }))
    assert(topic:append("c2", "3", { ttl = "1s" }) and reader:update())
    assert.equal("b c", keys(state:range { limit = 2 }))
    assert.equal("b c c2", keys(reader:range { limit = 3 }))
    support.now = support.now + 1000
    for _, each in ipairs { state, reader } do
      assert.equal("b e", keys(each:range { limit = 2 }))
      assert.same({ { "b", 2 }, { "e", 5 } }, { { each:floor "d" }, { each:ceiling "c" } })
    end
  end)

  it("skips expired keys by the system's clock", function()
    support.now = 1000
    assert(topic:append("a", "1", { ttl = "1s" }) and topic:append("c", "1") and store:close())
    local real = assert(sediment.open(path, { background = false }))
    local state = open(nil, real)
    assert(state:put("b", "1", { ttl = "1d" }))
    assert.equal("b c", keys(state:range()))
    assert(real:close())
  end)

  it("decodes JSON, and continues after a bad value", function()
    topic:append("a", "{")
    local state = open { format = "json" }
    assert(state:put("b", { n = 1 }))
    local iterator = state:range()
    assert.matches("offset 0, key 'a'", raised(iterator))
    assert.same({ "b", { n = 1 } }, { iterator() })
  end)

  it("returns current values while the loop writes, deletes and rewrites the file", function()
    fill(600, "old")
    local state, visited, large = open(), 0, ("v"):rep(3000)
    for key, value in state:range { prefix = "k" } do
      local i = 2 * visited + 1
      visited = visited + 1
      assert.same({ name(i), i == 1 and "old" or large }, { key, value })
      assert(state:delete(name(i + 1)) and state:put("a" .. i, large))
      assert(i == 599 or state:put(name(i + 2), large))
    end
    assert.equal(300, visited)
  end)

  it("ends a loop that adds a key after each one", function()
    put(topic, "a=1")
    local state, visited = open(), 0
    for key in state:range() do
      visited = visited + 1
      assert(visited < 10 and state:put(key .. "x", "1"))
    end
  end)

  it("continues an iteration after rewrites and rebuilds by other handles", function()
    local all = fill(400, "1")
    local state, plain, visited = open(), open_plain(), {}
    for key in state:range() do
      visited[#visited + 1] = key
      if #visited % 50 == 0 then assert(topic:erase "other") end
      if #visited % 70 == 0 then
        put(topic, "gone=1 gone-")
        support.purge(topic)
        assert(plain:update())
      end
      assert(state.map:is_ordered())
    end
    assert.equal(all, table.concat(visited, " "))
    assert.equal("resync", plain:stats().note_code)
  end)

  it("converts an unordered file without the log, and other handles maintain the tree", function()
    local all = fill(5000, "1")
    local plain = open_plain()
    local state = open()
    assert.same({ "shared", true }, { state:stats().origin, state.map:is_ordered() })
    assert(plain:put("a", "1") and open_plain():delete(name(5000)))
    assert.equal("a " .. all:sub(1, -8), keys(state:range()))
  end)

  it("converts again if a handle that never saw the tree builds the file", function()
    put(topic, "b=1 a=1")
    local state, reader = open(), open_readonly()
    disk.write(file(), "")
    assert(open_plain():put("c", "1"))
    assert.equal("a b c", keys(reader:range()))
    assert.equal("a b c", keys(state:range()))
    assert.is_true(state.map:is_ordered())
  end)

  it("serves a read-only user whether or not the writers order the file", function()
    put(topic, "c=1 a=1")
    local plain, reader = open_plain(), open_readonly()
    assert(plain:put("b", "1") and reader:update())
    assert.same({ "a b c", "readonly" }, { keys(reader:range()), reader:stats().note_code })
    open()
    put(topic, "b- d=1")
    assert(reader:update())
    assert.same({ "a c d", "shared" }, { keys(reader:range()), reader:stats().origin })
  end)

  it("misses no key that moves from a read-only user's memory to the file", function()
    put(topic, "a=1 c=1 e=1")
    local state, reader = open(), open_readonly()
    put(topic, "b=1 d=1")
    assert(reader:update())
    local iterator = reader:range()
    assert.equal("a", iterator())
    assert(state:update() and reader:update())
    assert.equal("b c d e", keys(iterator))
  end)

  it("is right while a suspended process keeps the file from being converted", function()
    local all = fill(300, "1")
    local holder = suspended.in_table(path)
    finally(holder.kill)
    put(topic, "hot- z=1")
    local state = open()
    assert.same({ false, all .. " z" }, { state.map:is_ordered(), keys(state:range()) })
    assert.same({ name(300), name(2) }, { (state:floor "y"), (state:ceiling(name(1) .. "0")) })
    local iterator = state:range { reverse = true }
    assert.equal("z", iterator())
    holder.kill()
    assert(state:update())
    assert.same({ true, #all }, { state.map:is_ordered(), #keys(iterator) })
  end)

  it("follows retention and keys in several partitions", function()
    assert(topic:alter { cleanup_policy = "compact,delete", partitions = 2 })
    local records = { { "a", "1", 0 }, { "b", "1", 0 }, { "a", nil, 1 }, { "c", "1", 1 } }
    for i, record in ipairs(records) do
      assert(topic:append(record[1], record[2], { partition = record[3], timestamp = i }))
    end
    local state, reader = open(), open_readonly()
    assert.same({ "b c", "b c" }, { keys(state:range()), keys(reader:range()) })
    assert(topic:delete_records(2, 1))
    for _, each in ipairs { reader, state } do
      assert.equal("a b", each:update() and keys(each:range()))
    end
  end)

  it("loses an erased key's bytes, although it has separated two leaves", function()
    local state = open()
    for i = 1, 57 do assert(state:put("A" .. i, "1")) end
    assert(state:put("SECRET", "1") and state:put("T", "1") and topic:erase "SECRET")
    assert.is_nil(disk.read(file()):find "SECR")
    assert.same({ "T", "1" }, { state:ceiling "B" })
  end)

  it("is rebuilt if its nodes are corrupt", function()
    local all = fill(1000, "v")
    local state, reader = open(), open_readonly()
    local damaged, count = disk.read(file()):gsub("k(00%d?" .. ("%z"):rep(28) .. ")", "j%1")
    assert.is_true(count > 0) -- These are the prefixes in the nodes.
    local handle = assert(io.open(file(), "r+b"))
    assert(handle:write(damaged) and handle:close())
    assert.same({ all, all }, { keys(reader:range()), keys(state:range()) })
    assert.equal("corrupt", state:stats().note_code)
  end)

  it("stays small under a queue", function()
    local state = open()
    for i = 1, 20000 do assert(state:put(name(i), "v") and state:delete(name(i - 10))) end
    assert.equal(name(19991), (state:ceiling ""))
    assert.is_true(state:stats().file_bytes < 400000)
  end)

  it("survives finalizers that read and close it during a range", function()
    fill(100, ("v"):rep(2000))
    put(topic, "a=1")
    local state, reads = open(), 0
    local function read()
      reads = reads + 1
      if reads > 20 then return state:close() end
      support.finalized(state:floor "a" and read)
    end
    support.finalized(read)
    assert.matches("use after close", raised(function()
      for i = 1, 1e5 do
        -- LuaJIT interns strings, so only distinct ones drive the collector.
        for key, value in state:range { prefix = "k" } do assert(#(value .. key .. i) > 2000) end
      end
    end))
  end)
end)
