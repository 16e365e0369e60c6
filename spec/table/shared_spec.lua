local disk = require "disk"
local of = require "state"
local scripts = require "scripts"
local support = require "support"

local contents, put, raised = of.contents, of.put, support.raised

describe("a shared table", function()
  local path, store, topic
  before_each(function() path, store, topic = of.begin() end)
  after_each(support.cleanup)

  local function open(from) return assert((from or store):table("t", { shared = true })) end
  local function open_readonly() return open(support.open(path, { readonly = true })) end
  local function file() return path .. "/" .. of.snapshots(path)[1] end
  local function sh(command) assert.equal(0, disk.run(command)) end

  local function fill(count, value)
    for i = 1, count do assert(topic:append("key" .. i, value)) end
  end

  local function overwrite(text, with)
    local at, handle = assert(disk.read(file()):find(text, 1, true)), io.open(file(), "r+b")
    handle:seek("set", at - 1)
    handle:write(with)
    handle:close()
  end

  it("shows what another process has applied, without an update", function()
    local state = open()
    local other = support.start(path, [[
      local state = require("sediment").open(arg[1]):table("t", { shared = true })
      for i = 1, 1000 do assert(state:put(i, i)) end]])
    assert.equal("status 0\n", other:read "*a")
    assert.same({ "1000", 1000, 1000 }, { state:get(1000), state:count(), state:offset() })
    assert.same({ 1000, 0, 0 }, { state:wait(), state:update(), state:wait(1) })
  end)

  it("applies every partition in put, including new ones", function()
    local state = open()
    topic:alter { partitions = 3 }
    topic:append("a", "1", { partition = 2 })
    assert(state:put("b", "1", { partition = 0 }))
    assert.equal("a=1 b=1", contents(state))
    assert.equal("unknown_partition", select(3, state:offset(3)))
  end)

  it("grows, and shrinks to about twice its live bytes", function()
    local state, value = open(), ("v"):rep(200)
    for round = 1, 6 do
      fill(5000, value .. round)
      assert.equal(5000, state:update())
      assert.equal(1, #of.snapshots(path))
      assert.equal(#disk.read(file()), state:stats().file_bytes)
      assert.is_true(state:stats().file_bytes < 2.1 * 5000 * 208)
    end
    fill(4999, nil)
    assert.same({ 4999, "key5000=" .. value .. 6 }, { state:update(), contents(state) })
    assert.is_true(state:stats().file_bytes < 400000)
    topic:alter { max_message_bytes = 9e6, segment_bytes = 9e6 }
    assert(state:put("large", value:rep(20000)))
    assert.is_true(state:get "large" == value:rep(20000))
  end)

  it("visits each key once while the loop rewrites the file", function()
    fill(500, "1")
    local state, visits = open(), {}
    for key in state:pairs { prefix = "key" } do
      visits[key] = (visits[key] or 0) + 1
      assert(state:put(key, ("v"):rep(3000)) and state:put("new" .. key, "1"))
    end
    for i = 1, 500 do assert.equal(1, visits["key" .. i]) end
  end)

  it("decodes on get, and caches a bounded number of current values", function()
    fill(100, "1")
    local calls = 0
    local state = store:table("t", { shared = true, cache_bytes = 2000, decode = function(value)
      calls = calls + 1
      return tonumber(value)
    end })
    assert.same({ 1, 1, 1 }, { state:get "key1", state:get "key1", calls })
    open():put("key1", "2")
    assert.equal(2, state:get "key1")
    for i = 2, 100 do state:get("key" .. i) end
    assert.same({ 2, 102 }, { state:get "key1", calls })
  end)

  it("keeps about 2 MB of decoded JSON by default", function()
    fill(10000, '{"id":1,"tags":["a","b"],"geo":{"x":1,"y":2},"roles":[{"a":1},{"b":2}]}')
    local state = store:table("t", { shared = true, format = "json" })
    collectgarbage()
    local before = collectgarbage "count"
    for i = 1, 10000 do assert(state:get("key" .. i)) end
    collectgarbage()
    assert.is_true(collectgarbage "count" - before < 2000)
  end)

  it("does not return a modified value after a write to its key", function()
    local state = store:table("t", { shared = true, format = "json" })
    assert(state:put("a", { n = 1 }))
    state:get "a".n = 2
    assert(open():put("a", '{"n":1}'))
    local value = state:get "a"
    assert.equal(1, value.n)
    value.n = 2
    assert.equal("conflict", select(3, state:put("a", value, { if_offset = 0 })))
    assert.equal(1, state:get "a".n)
  end)

  it("rejects options that it cannot honor", function()
    local options = { index = {}, snapshot = true, at = { time = 1 } }
    for name, value in pairs(options) do
      assert.matches("shared_spec.lua:%d+: .*cannot be combined",
        raised(function() store:table("t", { shared = true, [name] = value }) end))
    end
    assert.matches("follow requires", raised(store.table, store, "t", { follow = true }))
  end)

  it("is rebuilt if it has missed a tombstone", function()
    put(topic, "a=1 b=1")
    local state, reader = open(), open_readonly()
    put(topic, "a- c=1")
    support.purge(topic)
    assert(reader:update() and state:update())
    assert.same({ "b=1 c=1", "b=1 c=1" }, { contents(state), contents(reader) })
    assert.equal("resync", state:stats().note_code)
  end)

  it("is rebuilt if the log was restored and has diverged", function()
    put(topic, "a=1")
    store:close()
    disk.copy(path .. "/t-0", path .. "-copy")
    store = support.open(path)
    open():put("lost", "1")
    store:close()
    sh(("rm -r '%s/t-0' && mv '%s-copy' '%s/t-0'"):format(path, path, path))
    store = support.open(path)
    put(store:topic "t", "b=1 c=1")
    assert.equal("a=1 b=1 c=1", contents(open_readonly()))
    assert.equal("a=1 b=1 c=1", contents(open()))
  end)

  it("does not trust a copy of its file, and is not in a backup", function()
    open():put("a", "1")
    assert(store:backup(path .. "-backup"))
    assert.same({}, of.snapshots(path .. "-backup"))
    disk.copy(path, path .. "-copy")
    assert.equal("log", open(support.open(path .. "-copy")):stats().origin)
  end)

  for name, harm in pairs {
    ["a changed value"] = function() overwrite("needle", "noodle") end,
    truncation = function() sh("truncate -s 5000 '" .. file() .. "'") end,
    emptying = function() disk.write(file(), "") end,
    removal = function() os.remove(file()) end,
  } do
    it("survives " .. name .. " while in use", function()
      fill(1000, "v")
      put(topic, "a=needle")
      local writer = open()
      local expected, states = contents(writer), { open_readonly(), open(), open(), writer }
      harm()
      for i, state in ipairs(states) do
        if i > 2 then assert.equal("needle", state:get "a") end
        assert.equal(expected, contents(state))
      end
      fill(5000, "w")
      for _, state in ipairs(states) do assert.equal(5001, state:update() and state:count()) end
    end)
  end

  it("belongs to one topic, and is deleted with it", function()
    local state = open()
    state:put("a", "1")
    store:delete_topic "t"
    assert.same({}, of.snapshots(path))
    store:topic("t", {})
    assert.equal("unknown_topic", select(3, state:update()))
    assert.equal(0, open():count())
  end)

  it("loses an erased key in every handle and file", function()
    put(topic, "a=SECRET b=1")
    local state = open()
    assert(topic:erase "a")
    assert.equal("b=1", contents(state))
    assert.equal("", scripts.shell("grep -rl SECRET " .. scripts.quote(path)))
  end)

  it("serves read-only users, with or without a writer", function()
    put(topic, "a=1 b=1")
    local reader = open_readonly()
    assert.same({ "a=1 b=1", "readonly" }, { contents(reader), reader:stats().note_code })
    assert.same({}, of.snapshots(path))
    local writer = open()
    put(topic, "a- c=1")
    assert(reader:update())
    assert.same({ "b=1 c=1", "shared" }, { contents(reader), reader:stats().origin })
    writer:put("c", "2")
    assert.same({ "2", 2 }, { reader:get "c", reader:count() })
    assert.equal("readonly", select(3, reader:put("a", "1")))
  end)

  it("survives a finalizer that closes it during a read", function()
    local value = ("v"):rep(100000)
    topic:append("a", value)
    local state = open()
    support.finalized(function() state:close() end)
    assert.matches("use after close", raised(function()
      for i = 1, 1e5 do assert(state:get "a" .. i == value .. i) end
    end))
  end)
end)
