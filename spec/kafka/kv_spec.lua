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
        set_by_lua_block $v { return follows:get "k" .. select(2, pcall(asks.get, asks, "k")) }
        return 200 $v;
      }]],
    }
    assert.equal("oldold0", workers.run 'return asks:get "k" .. follows:get "k" .. new:count()')
    assert.matches("^oldget: not in set_by_lua.*follow = true", nginx:get "/set")
    assert(topic:append("k", "new"))
    assert.equal("new", workers.run 'return asks:get "k"')
  end)
end)
