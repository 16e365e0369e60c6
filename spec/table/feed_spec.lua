local disk = require "disk"
local of = require "state"
local support = require "support"

local put, raised = of.put, support.raised

-- "a=1" for a value, "a-" for a deletion.
local function word(key, value) return tostring(key) .. (value and "=" .. value or "-") end

local function sorted(text)
  local words = {}
  for each in text:gmatch "%S+" do words[#words + 1] = each end
  table.sort(words)
  return table.concat(words, " ")
end

local function drain(watcher)
  local words = {}
  while true do
    local key, value, code = watcher:poll(0)
    if not (key or value) then return table.concat(words, " ") end
    words[#words + 1] = key and word(key, value) or code
  end
end

describe("the changes of a shared table", function()
  local path, store, topic
  before_each(function() path, store, topic = of.begin() end)
  after_each(support.cleanup)

  local function open(from, options)
    options = options or {}
    options.shared = true
    return assert((from or store):table("t", options))
  end

  -- Returns a function that updates the table, and returns what on_change and a watcher report.
  local function follow(from)
    local words = {}
    local state =
      open(from, { on_change = function(key, value) words[#words + 1] = word(key, value) end })
    local watcher, at_open = state:watch(), table.concat(words, " ")
    words = {}
    return function()
      local changes, _, code = state:update()
      local text = table.concat(words, " ")
      assert.equal(text:find "nil%-" and "resync" or "ok", changes and "ok" or code)
      words = {}
      assert.equal(text:gsub("nil%-", "resync"), drain(watcher))
      return text
    end, at_open, state
  end

  local function damage(text)
    local file = path .. "/" .. of.snapshots(path)[1]
    local at, handle = assert(disk.read(file):find(text, 1, true)), io.open(file, "r+b")
    handle:seek("set", at - 1)
    handle:write "#"
    handle:close()
  end

  for _, readonly in ipairs { false, true } do
    describe(readonly and "for a read-only user" or "for a writer", function()
      local function user() return readonly and support.open(path, { readonly = true }) or store end

      it("begin with the live keys, and are then those of the log", function()
        put(topic, "a=1 b=1 a=2 c=1 b-")
        local changes, at_open = follow(user())
        assert.equal("a=2 c=1", sorted(at_open))
        put(topic, "a=3 a=4 c- d=1 d-")
        assert.same({ "a=3 a=4 c- d=1 d-", "" }, { changes(), changes() })
      end)

      it("are complete after another process has rewritten the file many times", function()
        open()
        local changes, expected = follow(user()), {}
        assert.equal("status 0\n", support.start(path, [[
          local state = require("sediment").open(arg[1]):table("t", { shared = true })
          for i = 1, 3000 do assert(state:put(i, i)) end
          for i = 1, 3000 do assert(state:delete(i)) end]]):read "*a")
        for i = 1, 3000 do expected[i], expected[3000 + i] = word(i, i), word(i) end
        assert.equal(table.concat(expected, " "), changes())
      end)

      it("include the keys whose tombstones compaction has removed", function()
        put(topic, "a=1 b=1 c=1 gone=1 gone-")
        local writer, changes = open(), follow(user())
        put(topic, "a- b=2 d=1")
        support.purge(topic)
        assert(writer:update())
        assert.equal("a- b=2 d=1", sorted(changes()))
      end)

      it("do not bring back a key whose deletion a catch-up has reported early", function()
        local state = open()
        local watcher = open(support.open(path, { readonly = readonly })):watch()
        assert(state:put("a", "1") and state:delete "b" and state:put("seat", "held"))
        support.purge(topic)
        assert(state:delete "a" and watcher:poll(0))
        assert(state:put("seat", "sold") and state:delete "seat")
        local reported = drain(watcher)
        assert.matches("seat%-$", reported)
        assert.not_matches("seat%-.*seat=", reported)
      end)

      it("include the keys that retention has dropped", function()
        assert(topic:alter { cleanup_policy = "delete" })
        put(topic, "a=1 b=1 c=1 b=2")
        open()
        local changes = follow(user())
        assert(topic:delete_records(1))
        assert.equal("a-", changes())
        assert(topic:delete_records(3))
        assert.equal("c-", changes())
      end)

      it("include expired keys once maintenance has deleted them", function()
        assert(open():put("a", "1", { ttl = "1s" }))
        local changes = follow(user())
        support.now = support.now + 3600 * 1000
        assert.equal("", changes())
        assert(store:maintain())
        assert.equal("a-", changes())
      end)

      it("are those of the winning value if a key is in several partitions", function()
        assert(topic:append("a", "first", { timestamp = 20 }))
        open()
        local changes = follow(user())
        assert(topic:alter { partitions = 3 })
        assert(topic:append("a", "loser", { partition = 2, timestamp = 10 }))
        assert.equal("", (changes():gsub("a=first", "")))
        assert(topic:append("a", "winner", { partition = 1, timestamp = 30 }))
        assert.equal("a=winner", changes())
        assert(topic:append("a", nil, { partition = 1, timestamp = 5 }))
        assert.equal("a=first", changes())
      end)
    end)
  end

  it("include a deletion that compaction removes in favor of a later value", function()
    local state = open()
    local function rewrite(prefix)
      for i = 1, 1000 do assert(state:put(prefix .. i, "v")) end
    end
    assert(state:put("a", "1"))
    local watcher = state:watch { prefix = "a" }
    rewrite "b"
    assert(state:put("ab", "1") and topic:append("b", ("v"):rep(300000)) and state:delete "a")
    assert.equal("ab", (watcher:poll(0)))
    rewrite "c"
    assert(state:put("ac", "1") and state:put("a", "2") and topic:roll())
    assert(topic:compact { force = true })
    assert.equal("a- ac=1 a=2", (drain(watcher):gsub("ab=1 ", "")))
  end)

  it("come exactly once while another process applies them in bursts", function()
    local count, watcher = 0, open():watch()
    local other = support.start(path, [[
      local store = require("sediment").open(arg[1])
      local topic, state = store:topic "t", store:table("t", { shared = true })
      for i = 1, 50000 do
        assert(topic:append(i % 500, i))
        if i % 1000 == 0 then assert(state:update()) end
      end]])
    while count < 50000 do
      count = count + 1
      local value = select(2, watcher:poll())
      if value ~= tostring(count) then assert.equal(tostring(count), value) end
    end
    assert.equal("status 0\n", other:read "*a")
  end)

  it("are only those of the keys in an ordered table", function()
    local changes, expected = follow(), {}
    local ordered = open(store, { ordered = true })
    for i = 1, 2000 do
      assert(ordered:put(i, i))
      expected[#expected + 1] = word(i, i)
      if i % 20 == 0 then
        assert.equal(table.concat(expected, " "), changes())
        expected = {}
      end
    end
  end)

  it("continue from the log if the file is corrupt", function()
    put(topic, "a=intact b=1")
    local changes, _, state = follow()
    put(topic, "b- c=1")
    damage "intact"
    assert.equal("intact", state:get "a")
    assert.equal("b- c=1", changes())
  end)

  it("begin with the live keys if the file proves corrupt at open", function()
    put(topic, "a=1 b=intact c=1")
    open()
    damage "intact"
    assert.equal("a=1 a=1 b=intact c=1", sorted((select(2, follow()))))
  end)

  it("start over if neither the file nor the log has the deleted keys", function()
    put(topic, "a=intact b=1")
    local changes = follow()
    put(topic, "b-")
    damage "intact"
    support.purge(topic)
    assert.same({ "nil- a=intact", "" }, { changes(), changes() })
  end)

  it("are reported by every kind of write, decoded", function()
    local seen = {}
    local state = open(store, { format = "json", on_change = function(key, n) seen[key] = n end })
    assert(state:put("a", { 1 }) and state:add("b", 2) and state:incr("c", 3, { init = 0 }))
    assert.same({ a = { 1 }, b = 2, c = 3 }, seen)
    assert(state:delete "a")
    assert.same({ b = 2, c = 3 }, seen)
  end)

  it("continue after a callback has raised, and count for wait", function()
    local keys = {}
    local options = {
      on_change = function(key)
        keys[#keys + 1] = key
        if key == "bad" then error("no", 0) end
      end,
    }
    local state = open(store, options)
    put(topic, "a=1 bad=1 c=1")
    assert.equal("no", raised(state.update, state))
    assert.is_true(state:wait() > 0)
    assert.same({ "a", "bad", "c" }, keys)
    assert.equal("no", raised(open, store, options))
  end)

  it("let a callback write, and close the table", function()
    local state, depth, keys = nil, 0, {}
    state = open(store, {
      on_change = function(key)
        depth, keys[#keys + 1] = depth + 1, key
        assert(depth == 1 and state:put(key .. "x", "1"))
        depth = 0
        if #key == 4 then state:close() end
      end,
    })
    assert(state:put("a", "1"))
    assert(state:update())
    assert.same({ "a", "ax", "axx", "axxx" }, keys)
  end)

  it("are made in order while a callback yields, and again if it is abandoned", function()
    local words = {}
    local state = open(store, {
      on_change = function(key, value)
        if key == "a" and #words < 3 then coroutine.yield() end
        words[#words + 1] = word(key, value)
      end,
    })
    local update = coroutine.wrap(function() return state:update() end)
    put(topic, "a=1 b=1")
    update()
    assert(state:put("c", "1"))
    assert.same({}, words)
    assert(update())
    assert.same({ "a=1", "b=1", "c=1" }, words)
    words = {}
    put(topic, "a-")
    coroutine.wrap(function() state:update() end)()
    collectgarbage()
    collectgarbage()
    words = { "", "", "" }
    assert(state:update())
    assert.equal("a-", words[4])
  end)

  it("take no memory per key", function()
    local batch, most = {}, 0
    for i = 1, 30000 do batch[i] = { key = "key" .. i, value = "v" } end
    for i = 1, 30000, 5000 do
      assert(topic:append_batch { (rawget(table, "unpack") or unpack)(batch, i, i + 4999) })
    end
    batch = nil -- luacheck: ignore
    collectgarbage()
    local before, calls = collectgarbage "count", 0
    local state = open(store, {
      on_change = function()
        calls = calls + 1
        if calls % 10000 ~= 0 then return end
        collectgarbage()
        most = math.max(most, collectgarbage "count" - before)
      end,
    })
    assert(topic:alter { cleanup_policy = "delete" } and topic:delete_records(30000))
    assert(state:update())
    assert.equal(60000, calls)
    assert.is_true(most < 500)
  end)
end)

for _, shared in ipairs { true, false } do
  describe("a watcher of " .. (shared and "a shared table" or "an in-memory table"), function()
    local path, store, topic, state
    before_each(function()
      path, store, topic = of.begin()
      state = assert(store:table("t", { shared = shared, decode = tonumber }))
    end)
    after_each(support.cleanup)

    it("returns the later changes that have its prefix", function()
      assert(state:put("a0", 0))
      local watcher, other = state:watch { prefix = "a" }, state:watch { prefix = "b" }
      put(topic, "a1=1 b1=2 a1=3 a1-")
      assert.same({ "a1", 1, 1, 0 }, { watcher:poll() })
      assert.is_nil(state:get "a1")
      assert.same({ "a1=3 a1-", "b1=2" }, { drain(watcher), drain(other) })
      assert.same({}, { watcher:poll(1) })
    end)

    it("blocks until another process writes", function()
      local watcher = state:watch { prefix = "a" }
      local other = support.start(path, [[
        local topic = require("sediment").open(arg[1]):topic "t"
        assert(topic:append("b", 1) and topic:append("a", 2))]])
      assert.same({ "a", 2, 1, 0 }, { watcher:poll() })
      assert.equal("status 0\n", other:read "*a")
    end)

    it("ends with the latest values of a long backlog", function()
      local watcher, seen = state:watch(), {}
      for i = 1, 12000 do assert(topic:append(i % 7, i % 5 > 0 and i or nil)) end
      for key, value in function() return watcher:poll(0) end do seen[key] = value end
      for key = 0, 6 do assert.equal(state:get(key), seen[tostring(key)]) end
    end)

    it("reports a deleted topic, and rejects misuse", function()
      local watcher = state:watch()
      assert.matches("feed_spec.lua:%d+: .*unknown option",
        raised(function() state:watch { prefx = "a" } end))
      assert.matches("feed_spec.lua:%d+: .*timeout_ms", raised(function() watcher:poll(-1) end))
      assert(store:delete_topic "t")
      assert.equal("unknown_topic", select(3, watcher:poll()))
      assert(state:close())
      assert.matches("use after close", raised(watcher.poll, watcher, 0))
      assert(watcher:close() and watcher:close())
    end)
  end)
end
