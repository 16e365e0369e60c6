-- What only a cluster's store:kv meets; contract/kv.lua has the rest.
local producers = require "kafka.producers"
local real = require "kafka.real"
local relay = require "kafka.relay"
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
    relay.close_all()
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

  describe("in a job", function()
    local RECORDS = 100
    local input, job

    local function start(own, script)
      input = assert(store:topic(name .. "-in", {}))
      script.group, script.topics = name, { name .. "-in" }
      job = assert(own:job(script, { state_dir = support.path() }))
      assert(job:wait(60000))
    end

    local function feed(count)
      local records = {}
      for i = 1, count do records[i] = { key = "key " .. i, value = "v", timestamp = 1000 } end
      records[count].timestamp = 100000 -- It closes the windows of the others.
      assert(input:append_batch(records))
      assert(job:wait(60000))
    end

    local function put_elsewhere(value)
      assert(real.run(("echo k:%s | kcat -P -b %s -t %s -K:"):format(value, real.SERVERS, name)))
    end

    after_each(function() job:close() end)

    local function read_all(state)
      assert(state:record "k" and state:ttl "k" and state:count() == 1 and state:stats())
      assert(state:pairs()() and state:range {}() and state:floor "z" and state:ceiling "a")
      assert(state:entry "k")
      return state:get "k"
    end

    local KINDS = {
      plain = {}, ["with a checkpoint"] = { exactly_once = true },
      ["with tables"] = { exactly_once = true, checkpoint = false },
      ["with windows"] = { exactly_once = true, checkpoint = false },
    }
    for kind, script in pairs(KINDS) do
      it(kind .. " is updated once for each batch", function()
        local link, seen, own, state, window = relay.start(), { old = 0, new = 0 }, nil, nil, nil
        local function look_up()
          state = state or assert(own:kv(name))
          local value = read_all(state)
          seen[value] = seen[value] + 1
        end
        function script.init(_, given)
          own = given
          window = kind == "with windows"
            and assert(own:window(name .. "-windows", {
              size_ms = 1000, grace_ms = 0, on_close = look_up,
            }))
        end
        function script.on_record(record)
          if not window then return look_up() end
          window:add(record.key, record, function() return 1 end)
        end
        start(support.open(link.path, { state_dir = dir }), script)
        local before = link:counts().requests[relay.LIST_OFFSETS]
        feed(RECORDS)
        assert.is_true(seen.old >= RECORDS - 1)
        assert.is_true(link:counts().requests[relay.LIST_OFFSETS] - before < 2 * RECORDS)
        if window then return end
        put_elsewhere "new"
        feed(1)
        assert.equal(1, seen.new)
      end)
    end

    it("shows each kind of write of the job", function()
      local writer, seen = real.open { transactional_id = name }, {}
      local other = assert(writer:topic(name))
      local writes = {
        function() return kv:put("k", 1) end,
        function() return topic:append("k", 2) end,
        function() return topic:append_batch { { key = "k", value = "3" } } end,
        function() return topic:append_async("k", 4) and kv:get "k" and topic:flush() end,
        function() return writer:transaction(function(tx) tx:append(other, "k", 5) end) end,
      }
      start(store, { on_record = function()
        for i, write in ipairs(writes) do
          assert(kv:get "k" and write())
          seen[i] = kv:get "k"
        end
      end })
      feed(1)
      assert.equal("1 2 3 4 5", table.concat(seen, " "))
    end)

    it("ends a wait for another process's write, and is always current afterwards", function()
      local value
      start(store, { on_record = function()
        assert(kv:get "k")
        put_elsewhere "new"
        value = real.await(60, function() return kv:get("k"):match "new" end)
      end })
      feed(1)
      assert.equal("new", value)
      put_elsewhere "newer"
      assert.equal("newer", kv:get "k")
    end)
  end)

  it("is updated once for each batch of a local job in nginx, but not for requests", function()
    if server.missing then return pending(server.missing) end
    local link = relay.start()
    workers.serve {
      init_worker = ([[
        local sediment = require "resty.sediment"
        kv = assert(sediment.open(%q, { state_dir = %q })):kv %q
        here = assert(sediment.open %q)
        input, seen = assert(here:topic("in", {})), 0
      ]]):format(link.path, dir, name, support.path()),
    }
    assert.equal("old", workers.run [[
      job = assert(here:job { group = "g", topics = { "in" }, on_record = function()
        seen = seen + #kv:get "k"
      end })
      return kv:get "k"]])
    local before = link:counts().requests[relay.LIST_OFFSETS]
    assert.equal("300", workers.run [[
      for _ = 1, 100 do assert(input:append("k", "v")) end
      return assert(job:wait(60000)) and seen]])
    assert.is_true(link:counts().requests[relay.LIST_OFFSETS] - before < 200)
    assert(topic:append("k", "new"))
    assert.equal("new", workers.run 'return kv:get "k"')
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
