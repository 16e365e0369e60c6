-- store:kv, and what other tables say about retention.
local contract = require "contract.store"
local support = require "support"

it("creates a topic that keeps its keys, and leaves an existing one as it is", function()
  local topic, store, name = contract.topic { retention_ms = -1 }
  assert(store:kv(name))
  assert.equal("delete", topic:config()["cleanup.policy"])
  name = contract.fresh()
  assert(store:kv(name):put("k", "v"))
  local config = store:topic(name):config()
  assert.same({ "compact", 3600000 }, { config["cleanup.policy"], config["max.compaction.lag.ms"] })
end)

it("rejects a topic whose retention can delete live keys", function()
  for _, config in ipairs {
    { retention_ms = "7d" }, { cleanup_policy = "compact,delete", retention_ms = "7d" },
    { retention_ms = -1, retention_bytes = 1e9 },
  } do
    local _, store, name = contract.topic(config)
    assert.equal("policy", select(3, store:kv(name)))
  end
end)

it("sees every append and transaction in each kind of read, without an update", function()
  local topic, store, name = contract.topic({ cleanup_policy = "compact", partitions = 2 },
    { transactional_id = contract.fresh "id" })
  local kv = assert(store:kv(name))
  for i, has in ipairs {
    function() return kv:get "k" end,
    function() return kv:entry "k" end,
    function() return kv:record "k" end,
    function() return kv:ttl "k" end,
    function() return kv:pairs()() end,
    function() return kv:range()() end,
    function() return kv:floor "z" end,
    function() return kv:ceiling "a" end,
    function() return kv:count() == 1 end,
    function() return kv:stats().keys == 1 end,
  } do
    assert(store:transaction(function(tx) tx:append(topic, "k", "v") end))
    assert.truthy((has()), i)
    assert(topic:append("k", nil))
    assert.falsy((has()), i)
  end
end)

it("returns values that are the caller's own", function()
  local _, store, name = contract.topic { cleanup_policy = "compact" }
  local kv = assert(store:kv(name, { format = "json" }))
  assert(kv:put("u", { secret = "s" }))
  kv:get("u").secret, kv:entry("u").secret, kv:record("u").value.secret = 1, 2, 3
  for _, user in kv:pairs() do user.secret = 4 end
  assert.same({ secret = "s" }, kv:get "u")
end)

it("checks its options before it creates the topic", function()
  local _, store, name = contract.topic {}
  for _, options in ipairs { { index = {} }, { shared = false }, { format = "xml" }, { 1 }, 7 } do
    local raised = support.raised(store.kv, store, name .. "-no", options)
    assert.matches("bad argument #2 to 'kv'", raised)
  end
  assert.equal("unknown_topic", select(3, store:topic(name .. "-no")))
  assert.matches("store:kv", select(2, store:table(name .. "-no")), 1, true)
end)

it("is what a table advises whose retention comes before a deadline", function()
  local _, store, name = contract.topic { retention_ms = "1h" }
  local state = assert(store:table(name))
  assert(state:put("short", 1, { ttl = "1h" }) and state:delete "other")
  assert.is_nil(state:stats().warning)
  assert(state:put("long", 1, { ttl = "2h" }) and state:put("forever", 1))
  assert.matches("retention.ms is 3600000.*store:kv", state:stats().warning)
  assert.same({ true, math.huge }, { state:ttl "long" <= 3600000, state:ttl "forever" })
end)
