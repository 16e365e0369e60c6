-- A policy script cannot delete the segments of a kv.
local scripts = require "scripts"
local support = require "support"

local DELETE = 'return { segment = function() return "delete" end }'
local HOLD = [[return { -- Never delete the first records.
  segment = function(s) if s.base_offset < 1000 then return "keep" end end,
  key = function(k) if k.key == "guest" then return "delete" end end,
}]]

describe("a segment function", function()
  local path, store, topic

  before_each(function()
    path, store, topic = support.begin { cleanup_policy = "compact" }
    assert(topic:append("a", "1") and topic:roll())
  end)
  after_each(support.cleanup)

  local function set_script(text, name)
    assert(store:policy(name or "p", text) and topic:alter { policy_script = name or "p" })
  end

  local function assert_protected()
    local _, message, code = topic:retain()
    assert.equal("policy", code)
    assert.matches("topic 't' is a kv.*key function.*sediment topics t %-%-unset kind", message)
    assert.equal("1", assert(store:kv "t"):get "a")
  end

  local function assert_unprotected()
    assert.equal("policy", select(3, store:kv "t"))
    assert.equal(1, assert(topic:retain()).segments)
  end

  it("does not stop store:kv by mentioning or deleting keys", function()
    set_script(HOLD)
    assert.equal("1", assert(store:kv "t"):get "a")
    assert.equal(0, assert(topic:retain()).segments)
  end)

  it("stops store:kv if it deletes old segments, and keeps deleting them", function()
    set_script 'return { segment = function(s) if s.age >= 0 then return "del" .. "ete" end end }'
    assert.matches("script 'p' can delete segments; use store:table", (select(2, store:kv "t")))
    assert_unprotected()
  end)

  it("fails for a segment that store:kv did not ask about", function()
    set_script 'return { segment = function(s) if s.records == 1 then return "delete" end end }'
    assert(store:kv "t")
    assert_protected()
  end)

  for title, change in pairs {
    edited = function() assert(store:policy("p", DELETE)) end,
    replaced = function() set_script(DELETE, "other") end,
    inherited = function()
      assert(store:policy("other", DELETE) and store:set_defaults { policy_script = "other" })
      assert(topic:alter({}, { "policy.script" }))
    end,
  } do
    it("fails after it was " .. title, function()
      set_script(HOLD)
      assert(store:kv "t")
      change()
      assert_protected()
    end)
  end

  for title, use in pairs {
    ["a kv"] = function() assert(store:kv "t") end,
    ["a queue with latest"] = function()
      assert(assert(store:queue("t", { group = "g", latest = true })):close())
    end,
    ["a view's input"] = function()
      local views = { v = { from = "t", map = function(n) return n end } }
      local job = assert(store:job { group = "g", views = views })
      assert(job:wait() and job:close())
    end,
  } do
    it("fails if it is added later to " .. title, function()
      use()
      set_script(DELETE)
      assert_protected()
    end)
  end

  it("fails in an added partition", function()
    assert(store:kv "t" and topic:alter { partitions = 2 })
    assert(topic:append("b", "2", { partition = 1 }) and topic:roll(1))
    set_script 'return { segment = function(s) return s.partition == 1 and "delete" or nil end }'
    assert_protected()
    assert.equal(0, topic:earliest(1))
  end)

  it("fails in a backup", function()
    assert(store:kv "t")
    set_script(DELETE)
    assert(store:backup(path .. ".backup"))
    store = support.open(path .. ".backup")
    topic = assert(store:topic "t")
    assert_protected()
  end)

  it("deletes the segments of a recreated topic", function()
    assert(store:kv "t" and store:delete_topic "t")
    topic = assert(store:topic("t", { cleanup_policy = "compact" }))
    assert(topic:append("a", "1") and topic:roll())
    set_script(DELETE)
    assert_unprotected()
  end)

  it("deletes them once the kind is cleared", function()
    assert(assert(store:kv "t"):close())
    set_script(DELETE)
    support.succeeded(scripts.sediment("/", "topics", "t", "--unset", "kind", "--store", path))
    assert_unprotected()
  end)

  for _, limit in ipairs { "retention_ms", "retention_bytes" } do
    it("deletes them once the topic has a " .. limit .. ", since it is no kv then", function()
      assert(assert(store:kv "t"):close())
      assert(topic:alter { cleanup_policy = "compact,delete", retention_ms = -1 })
      set_script(DELETE)
      assert_protected()
      assert(topic:alter { [limit] = 1000000000 })
      assert_unprotected()
    end)
  end

  it("deletes them once the topic is no longer compacted", function()
    assert(assert(store:kv "t"):close())
    assert(topic:alter { cleanup_policy = "delete", retention_ms = -1 })
    set_script(DELETE)
    assert_unprotected()
  end)

  it("fails for a kv that is not compacted", function()
    assert(topic:alter { cleanup_policy = "delete", retention_ms = -1 } and store:kv "t")
    set_script(DELETE)
    assert_protected()
  end)

  it("deletes them after store:table, or store:kv in a read-only store", function()
    assert(store:table "t")
    assert.equal("1", assert(support.open(path, { readonly = true }):kv "t"):get "a")
    set_script(DELETE)
    assert_unprotected()
  end)

  it("stops store:kv from using a new topic that inherits it", function()
    assert(store:policy("p", DELETE) and store:set_defaults { policy_script = "p" })
    for _ = 1, 2 do assert.equal("policy", select(3, store:kv "new")) end
  end)

  it("is reported by the stats of a kv", function()
    local kv = assert(store:kv "t")
    set_script(DELETE)
    assert(kv:put("b", "2"))
    assert.matches("so it fails on the kv t", kv:stats().warning)
  end)
end)
