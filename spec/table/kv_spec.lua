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
      topic = assert(store:topic("t", { retention_ms = "7d" }))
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

  it("continues with a recreated topic in every kind of write", function()
    local store = support.open(support.path())
    local kv = assert(store:kv "t")
    local function in_tx(f) return function() return store:transaction(f) end end
    for i, write in ipairs {
      function() return kv:put("n", 8) end,
      function() return kv:incr "n" end,
      function() return kv:put("n", 8, { keep_ttl = true }) end,
      in_tx(function(tx) tx:put(kv, "n", 8) end),
      in_tx(function(tx) tx:incr(kv, "n") end),
      in_tx(function(tx) tx:put(kv, "n", tx:get(kv, "n") + 1) end),
    } do
      assert(store:delete_topic "t")
      local _, message, code = write()
      assert.same({ "unknown_topic", "topic 't' was deleted; store:kv creates it again" },
        { code, message }, i)
      assert(store:topic("t", { cleanup_policy = "compact" }):append("n", 7))
      assert(write())
      assert.equal("8", kv:get "n")
    end
  end)

  it("does not take an offset of a deleted topic for one of the new topic", function()
    local store = support.open(support.path())
    local locks = assert(store:kv "t")
    local mine = assert(locks:add("job", "me"))
    assert(locks:put("other", 1) and store:delete_topic "t" and store:kv "t":add("job", "you"))
    assert(store:kv "t":put("other", 2) and locks:entry "job")
    assert.equal("conflict", select(3, locks:delete("job", { if_offset = mine })))
    assert.equal("conflict", select(3, locks:delete("other", { if_offset = mine + 1 })))
    assert(locks:delete("next", { if_offset = locks:add("next", "me") }))
  end)

  it("makes each step of a loop a read", function()
    local topic, store = support.topic { cleanup_policy = "compact" }
    for _, ordered in ipairs { false, true } do
      local kv = assert(store:kv("t", { ordered = ordered }))
      assert(kv:put("a", 1) and kv:put("b", 1))
      local step = ordered and kv:range() or kv:pairs()
      assert(topic:append(step() == "a" and "b" or "a", nil))
      assert.is_nil(step())
    end
    local step = store:kv "t":pairs()
    assert(store:delete_topic "t" and store:kv "t")
    assert.equal("unknown_topic", select(2, pcall(step)).code)
  end)

  it("reports that its store was removed", function()
    local path = support.path()
    local store = support.open(path)
    local kv = assert(store:kv "t")
    assert(kv:put("k", 1))
    local reader = assert(sediment.open(path, { readonly = true }))
    finally(function() reader:close() end)
    local reading = assert(reader:kv "t")
    assert.same({ "1", "1" }, { kv:get "k", (reading:get "k") })
    os.execute("rm -r '" .. path .. "'")
    assert.equal("io", select(2, pcall(kv.get, kv, "k")).code)
    assert.equal("unknown_topic", select(2, pcall(reading.get, reading, "k")).code)
    assert.equal("io", select(3, kv:put("k", 2)))
  end)

  it("follows a moved store until another one has its path", function()
    local path = support.path()
    local store = support.open(path)
    local kv = assert(store:kv "t")
    local watcher = kv:watch()
    assert(os.rename(path, path .. ".old") and kv:put("k", 1) and watcher:poll(0))
    support.open(path)
    assert.equal("io", select(2, pcall(kv.get, kv, "k")).code)
    assert.equal("io", select(3, store:transaction(function(tx) tx:get(kv, "k") end)))
    assert.equal("io", select(3, kv:update()))
    assert.equal("io", select(3, kv:incr "k"))
    assert.equal("io", select(3, watcher:poll(0)))
  end)

  it("checks the path by which its store was last opened", function()
    local path = support.path()
    support.open(path)
    assert(os.rename(path, path .. ".old"))
    local moved = support.open(path .. ".old")
    support.open(path)
    assert(assert(moved:kv "t"):put("k", 1))
  end)

  it("reports a change to wait after calls that have written nothing", function()
    local topic, store = support.topic { cleanup_policy = "compact" }
    local kv = assert(store:kv "t")
    assert(topic:append("k", 1) and not kv:add("k", 2))
    assert.equal(1, kv:wait(0))
  end)

  it("keeps its watchers when its topic is recreated", function()
    local store = support.open(support.path())
    local watcher = store:kv "t":watch { prefix = "b" }
    assert(store:delete_topic "t" and store:kv "t":put("a", 1))
    assert.same({}, { watcher:poll(0) })
    assert(store:kv "t":put("b", 1))
    assert.equal("b", (watcher:poll(0)))
  end)

  it("creates its topic under the store's defaults only if they keep keys", function()
    local store = support.open(support.path())
    assert(store:set_defaults { min_compaction_lag_ms = "1d" } and store:kv "lagging")
    assert(store:policy("trim", "return { segment = function() return 'delete' end }"))
    assert(store:set_defaults { policy_script = "trim" })
    assert.equal("policy", select(3, store:kv "trimmed"))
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
      local topic = assert(store:topic("t" .. i, { retention_ms = "7d" }))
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

  it("logs the warning at the first wait after a change of the configs", function()
    local lines = {}
    local store = support.open(support.path(), { scheduler = {
      wait = error, spawn = error, log = function(line) lines[#lines + 1] = line end,
    } })
    local t = assert(store:kv "t")
    assert(t:put("k", 1) and t:wait(0) and #lines == 0)
    assert(store:topic("t"):alter { cleanup_policy = "compact,delete", retention_ms = "7d" })
    assert(t:wait(0))
    assert.matches("retention can delete live keys of the table t", lines[1])
  end)

  it("is the only kind that opens a log of events, unless that keeps every version", function()
    local topic, store = support.topic {}
    local _, message, code = store:kv "t"
    assert.matches('is not compacted.*"compact"', message)
    assert.same({ "policy", "none" }, { code, topic:config().kind })
    assert(store:table "t")
    assert(topic:alter { retention_ms = -1 } and store:kv "t")
  end)

  it("warns about a rare write among many, and about a script that deletes", function()
    local topic, store = support.topic { cleanup_policy = "compact", retention_ms = "7d" }
    for _, options in ipairs { false, { ttl = "8d" } } do
      local t = assert(store:table "t")
      for i = 1, 500 do assert(t:put(i, 1, { ttl = "1h" })) end
      assert(t:put("rare", 1, options or nil) and topic:alter { cleanup_policy = "compact,delete" })
      assert.matches("retention.ms", t:stats().warning)
      assert(topic:alter { cleanup_policy = "compact" })
    end
    assert(store:policy("p", "return { segment = function() end }"))
    assert(topic:alter { policy_script = "p" })
    local kv = assert(store:kv "t")
    assert(kv:put("k", 1) and not kv:stats().warning)
    assert(store:policy("p", "return { segment = function() return 'delete' end }"))
    assert.matches("script 'p' can delete", kv:stats().warning)
  end)

  it("promises no more time than retention leaves, also after a change of the configs", function()
    local topic, store = support.topic { cleanup_policy = "compact" }
    local t = assert(store:table "t")
    assert(t:put("k", 1, { ttl = "5s" }) and t:ttl "k" == 5000)
    assert(topic:alter { cleanup_policy = "compact,delete", retention_ms = 1000 })
    for _, left in ipairs { 400, 0 } do
      support.now = support.now + 600
      assert.equal(left, t:ttl "k")
    end
  end)
end)
