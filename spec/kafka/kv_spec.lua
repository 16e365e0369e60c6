-- What only a cluster's store:kv meets; contract/kv.lua has the rest.
local producers = require "kafka.producers"
local real = require "kafka.real"
local server = require "nginx.server"
local support = require "support"
local workers = require "kafka.workers"

describe("store:kv on a cluster", function()
  local store, name, kv, topic, dir
  before_each(function()
    workers.begin()
    name, dir = real.fresh "kv", support.path()
    store = real.open { state_dir = dir }
    kv = assert(store:kv(name))
    topic = assert(store:topic(name))
    assert(kv:put("k", "old"))
  end)
  after_each(function()
    real.go_on()
    workers.finish()
  end)

  local function code_of_get() return select(2, pcall(kv.get, kv, "k")).code end

  it("reports that an open transaction may hide a write", function()
    local id = real.fresh "id"
    producers.leave_open(topic, name, id, 0)
    assert(topic:append("k", "new"))
    assert.equal("busy", code_of_get())
    assert(real.open { transactional_id = id }:transaction(function() end))
    assert(topic:wait(3, 60000))
    assert.equal("new", kv:get "k")
  end)

  it("reports an outage", function()
    assert(real.await(60, function()
      kv = real.open { state_dir = dir, timeout_ms = 2000 }:kv(name)
      return kv
    end))
    real.stand_still()
    assert.truthy(({ timeout = true, unavailable = true })[code_of_get()])
  end)

  local function recreate(config, options)
    local other = real.open(options)
    assert(other:delete_topic(name))
    return other, assert(real.await(60, function()
      local again = other:topic(name, config)
      return again and again:latest() == 0 and again
    end))
  end

  -- The first read may fail, since its connections knew the old topic.
  local function read(state, key)
    return real.await(60, function()
      local ok, value = pcall(state.get, state, key)
      return ok and { value or false } or value.code == "policy" and { "policy" }
    end)[1] or nil
  end

  it("does not take a new topic's commit marker for its own compacted record", function()
    assert(kv:put("last", "old"))
    local other, again = recreate({ cleanup_policy = "compact" }, { transactional_id = name })
    for _, key in ipairs { "a", "b" } do
      assert(other:transaction(function(tx) tx:append(again, key, "new") end))
    end
    assert.same({ a = "new" }, { a = read(kv, "a"), k = read(kv, "k") })
  end)

  it("notices a recreated topic after one that had only aborted records", function()
    name = real.fresh "aborted"
    kv = assert(store:kv(name))
    local id = real.fresh "id"
    producers.leave_open(assert(store:topic(name)), name, id, 0)
    assert(real.open { transactional_id = id }:transaction(function() end))
    assert(real.await(60, function() return kv:update() and kv:offset() > 1 end))
    local _, again = recreate { cleanup_policy = "compact" }
    for i = 1, 9 do assert(again:append(i, "new")) end
    assert.equal("new", read(kv, "1"))
  end)

  it("notices a recreated topic if it is read-only", function()
    local private = assert(real.open { readonly = true, state_dir = support.path() }:kv(name))
    local based = assert(real.open { readonly = true, state_dir = dir }:kv(name))
    local _, again = recreate { cleanup_policy = "compact" }
    assert(again:append("a", "new") and again:append("b", "new"))
    for _, each in ipairs { private, based } do
      assert.same({ a = "new" }, { a = read(each, "a"), k = read(each, "k") })
    end
  end)

  it("rejects a recreated topic whose retention deletes keys", function()
    for _, is_empty in ipairs { false, true } do
      if is_empty then name = real.fresh "empty" end
      kv = assert(store:kv(name))
      assert(select(2, recreate { retention_ms = "7d" }):append("a", "new"))
      assert.equal("policy", read(kv, "a"))
      assert.equal("policy", select(3, kv:put("b", "new")))
    end
  end)

  it("notices a recreated topic of the same length at once", function()
    assert.equal("old", kv:get "k")
    local other = real.open { state_dir = support.path() }
    assert(other:delete_topic(name))
    assert(real.await(60, function()
      local again = other:kv(name)
      return again and again:put("other", "new")
    end))
    local ok, value = pcall(kv.get, kv, "k")
    assert.is_true(not ok or value == nil)
  end)

  it("is deferred in nginx, where only a following one can be read in every phase", function()
    if server.missing then return pending(server.missing) end
    local nginx = workers.serve {
      workers = 1,
      http = ([[init_by_lua_block {
        store = assert(require("resty.sediment").open(%q, { state_dir = %q }))
        asks, follows, new = store:kv %q, store:kv(%q, { follow = true }), store:kv %q
      }]]):format(real.PATH, dir, name, name, name .. "-new"),
      server = [[location /set {
        set_by_lua_block $v {
          local function get(kv) return tostring((select(2, pcall(kv.get, kv, "k")))) end
          return get(follows) .. get(asks)
        }
        return 200 $v;
      }]],
    }
    assert(real.await(60, function() return nginx:get "/set":find "^old" end))
    assert.equal("oldold0", workers.run 'return asks:get "k" .. follows:get "k" .. new:count()')
    assert.matches("^oldget: not in set_by_lua.*follow = true", nginx:get "/set")
    assert(topic:append("k", "new"))
    assert.equal("new", workers.run 'return asks:get "k"')
    assert(store:delete_topic(name))
    assert(real.await(60, function() return nginx:get "/set":find("^[^:]*" .. "topic") end))
  end)
end)
