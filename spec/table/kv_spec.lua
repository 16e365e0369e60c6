-- store:kv on a local store; contract/kv.lua has what holds on a cluster too.
local sediment = require "sediment"
local support = require "support"

describe("store:kv", function()
  after_each(support.cleanup)

  for name, options in pairs { writable = {}, ["read-only"] = { readonly = true } } do
    it("follows added partitions, deleted records and a recreated topic, " .. name, function()
      local path = support.path()
      local store = support.open(path)
      assert(store:kv "t":put("a", 1))
      local own = assert(sediment.open(path, { background = false, readonly = options.readonly }))
      finally(function() own:close() end)
      local kv, topic = assert(own:kv "t"), assert(store:topic "t")
      for i = 1, 300 do
        assert(i % 3 > 0 or topic:append("a", i))
        assert.equal(tostring(math.max(1, i - i % 3)), kv:get "a")
      end
      assert(topic:alter { partitions = 2, cleanup_policy = "delete", retention_ms = -1 })
      assert(topic:append("b", 2, { partition = 1 }))
      assert.equal("2", kv:get "b")
      assert(topic:delete_records(1, 1))
      assert.is_nil(kv:get "b")
      assert(store:delete_topic "t")
      assert.equal("unknown_topic", select(2, pcall(kv.get, kv, "a")).code)
      topic = assert(store:topic("t", {}))
      assert.equal("policy", select(2, pcall(kv.get, kv, "a")).code)
      assert(topic:alter { cleanup_policy = "compact" } and topic:append("c", 3))
      assert.same({ "3", 1 }, { kv:get "c", kv:count(), (kv:get "a") })
    end)
  end

  it("leaves on_change to updates, and starts a watcher at the present", function()
    local topic, store = support.topic { cleanup_policy = "compact" }
    local calls = 0
    local kv = assert(store:kv("t", { on_change = function() calls = calls + 1 end }))
    assert(topic:append("k", 1))
    local watcher = kv:watch()
    assert.same({ "1", 0, 1 }, { kv:get "k", calls + 0, kv:update() })
    assert.same({ 1 }, { calls, watcher:poll(0) })
  end)

  it("rejects only a policy script that can delete segments", function()
    local store = support.open(support.path())
    for hook, code in pairs { key = false, segment = "policy" } do
      assert(store:policy(hook, "return { " .. hook .. " = function() return 'delete' end }"))
      assert(store:topic(hook, { cleanup_policy = "compact", policy_script = hook }))
      assert.equal(code, select(3, store:kv(hook)) or false)
    end
  end)
end)

describe("another table", function()
  after_each(support.cleanup)

  it("returns the stored JSON from entry and record after an edit", function()
    local topic, store = support.topic { cleanup_policy = "compact" }
    assert(topic:append("u", '{"secret":"s"}'))
    for _, options in ipairs { {}, { shared = true }, { snapshot = true }, { snapshot = true } } do
      options.format = "json"
      local users = assert(store:table("t", options))
      users:get("u").secret = nil
      assert.same({ "s", "s" }, { users:entry("u").secret, users:record("u").value.secret })
      users:close()
    end
  end)

  it("logs once that retention deletes a key, however it is written", function()
    local lines = {}
    local store = support.open(support.path(), { scheduler = {
      wait = error, spawn = error, log = function(line) lines[#lines + 1] = line end,
    } })
    for i, write in ipairs {
      function(t) return t:put("k", "v") end,
      function(t) return t:put("k", 1, { ttl = "1d", timestamp = support.now - 7 * 86400000 }) end,
      function(t) return t:delete "k" and t:add("k", 1) end,
      function(t) return t:incr("k", 1, { init = 0 }) end,
      function(t) return t:expire("short", "8d") end,
      function(t) return store:transaction(function(tx) tx:put(t, "k", 1) end) end,
    } do
      local topic = assert(store:topic("t" .. i, {}))
      local t = assert(store:table("t" .. i, { shared = true }))
      assert(t:put("short", 1, { ttl = "1d" }) and t:incr "short")
      assert(t:put("short", 3, { keep_ttl = true }))
      assert.same({ i - 1 }, { #lines, t:stats().warning })
      assert(write(t) and write(t) and write(store:table("t" .. i)))
      assert.same({ i, lines[i] }, { #lines, "sediment: " .. t:stats().warning })
      assert(topic:alter { cleanup_policy = "compact" })
      assert.is_nil(t:stats().warning)
    end
  end)

  it("promises no more time than retention leaves, also after a change of the configs", function()
    local topic, store = support.topic { cleanup_policy = "compact" }
    local t = assert(store:table "t")
    assert(t:put("k", 1, { ttl = 5000 }) and t:ttl "k" == 5000)
    assert(topic:alter { cleanup_policy = "compact,delete", retention_ms = 1000 })
    for _, left in ipairs { 400, 0 } do
      support.now = support.now + 600
      assert.equal(left, t:ttl "k")
    end
  end)
end)
