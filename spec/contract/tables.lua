-- State tables.
local contract = require "contract.store"
local support = require "support"
local state_spec = require "state"

local fails, raised = contract.fails, support.raised
local contents, listener, put = state_spec.contents, state_spec.listener, state_spec.put

local function compacted(partitions) return contract.topic { cleanup_policy = "compact", partitions = partitions } end

it("have the last value of every key, and follow", function()
  local topic, store, name = compacted()
  local options, heard = listener()
  put(topic, "a=1 b=1 c=1 a=2 b- d=1 d- d=2")
  local state = assert(store:table(name, options))
  assert.equal("a=2 c=1 d=2", contents(state))
  assert.equal("c:nil>1 a:nil>2 d:nil>2", heard())
  assert.same({ 3, 8, 0 }, { state:count(), state:offset(), state:update() })
  assert.same({ "2", nil }, { (state:get "a"), (state:get "b") })
  put(topic, "a=3 e=1 e=2 c- c- e=2")
  assert.equal(6, state:update())
  assert.equal("a:2>3 e:nil>1 e:1>2 c:1>nil", heard())
  assert.equal("a=3 d=2 e=2", contents(state))
  assert.equal(0, state:update())
  assert.is_true(state:close())
  assert.matches("use after close", raised(state.get, state, "a"))
end)

it("begin empty, and read all partitions", function()
  local topic, store, name = compacted(3)
  local state = assert(store:table(name))
  assert.same({ 0, 0 }, { state:count(), state:offset(0) })
  for i = 1, 30 do topic:append(i, "v" .. i) end
  assert.equal(30, state:update())
  assert.equal("v24", state:get(24))
  assert.equal(30, assert(store:table(name)):count())
end)

it("decode, and are indexed", function()
  local topic, store, name = compacted()
  put(topic, "a=1 b=2 c=1 skip=1")
  local state = assert(store:table(name, {
    decode = function(value, key) return key ~= "skip" and tonumber(value) or nil end,
    index = { by_value = function(value) return value end },
  }))
  local function keys(value)
    local list = {}
    for key in state:lookup("by_value", value) do list[#list + 1] = key end
    table.sort(list)
    return table.concat(list, " ")
  end
  assert.equal(3, state:count())
  assert.same({ "a c", "b", "" }, { keys(1), keys(2), keys(3) })
  put(topic, "a=3 c-")
  assert(state:update())
  assert.same({ "", "b", "a" }, { keys(1), keys(2), keys(3) })
end)

it("write, wait, and see what they wrote", function()
  local topic, store, name = compacted()
  local state = assert(store:table(name))
  assert.equal(0, (state:put("x", 1)))
  assert.equal("1", state:get "x")
  assert.equal(1, (state:delete "x"))
  assert.is_nil(state:get "x")
  assert.equal(0, state:update())
  assert.equal(0, state:wait(10))
  topic:append("y", "1")
  assert.equal(1, state:wait(10000))
  assert.equal("1", state:get "y")
end)

it("follow what another process appends", function()
  local _, store, name = compacted(2)
  local state = assert(store:table(name))
  contract.start([[
    local topic = assert(store:topic(name))
    for i = 1, 20 do assert(topic:append(i % 5, i)) end
    store:close()]], name)
  contract.await(function()
    assert(state:wait(1000))
    return state:get(0) == "20"
  end)
  assert.equal("0=20 1=16 2=17 3=18 4=19", contents(state))
end)

it("begin with their snapshot, and read what has come since", function()
  local topic, store, name = contract.topic({ cleanup_policy = "compact" }, { state_dir = support.path() })
  topic:append("a", "1")
  topic:append("b", "2")
  assert(assert(store:table(name, { snapshot = true })):close())
  topic:append("a", nil)
  local state = assert(store:table(name, { snapshot = true }))
  assert.same({ "snapshot", 1, "2" }, { state:stats().origin, state:count(), state:get "b" })
  state:close()
end)

it("have entries and a past, and can be shared", function()
  local topic, store, name = contract.topic({ cleanup_policy = "compact" }, { state_dir = support.path() })
  topic:append("a", "1", { timestamp = 10 })
  topic:append("a", "2", { timestamp = 20 })
  assert.equal("a=1", contents(assert(store:table(name, { at = { time = 15 } }))))
  assert.same({ "2", 1, 20 }, { store:table(name):entry "a" })
  for _, shared in ipairs { false, true } do
    local state = assert(store:table(name, { shared = shared, format = "json" }))
    local offset = assert(state:put("b", { shared }, { timestamp = 30 }))
    assert.same({ { 2, 1, 20 }, { { shared }, offset, 30 } }, { { state:entry "a" }, { state:entry "b" } })
    topic:append("b", nil)
    assert.same({ 1, 1 }, { state:wait(10000), state:count() })
  end
end)

it("are refused", function()
  local _, store, name = compacted()
  fails("unknown_topic", store:table(contract.fresh()))
  assert.matches("unknown option 'foo'", raised(store.table, store, name, { foo = 1 }))
  assert.matches("name: string expected, got nil", raised(store.table, store))
end)

for _, shared in ipairs { false, true } do
  describe(shared and "that are shared" or "in memory", function()
    local function begin(partitions)
      local options = contract.kind == "cluster" and { state_dir = support.foreign() .. "state" } or nil
      local topic, store, name = contract.topic({ cleanup_policy = "compact", partitions = partitions }, options)
      return topic, function() return assert(store:table(name, { shared = shared })) end, store, name
    end

    it("take a key's latest record from any partition", function()
      local topic, open = begin(3)
      local state, now = open(), os.time() * 1000
      for _, r in ipairs { { "a", "new", 0, 2 }, { "a", "old", 2, 1 }, { "b", nil, 0, 2 }, { "b", "old", 1, 1 }, { "b", "older", 2, 0 },
                           { "c", "low", 0, 1 }, { "c", "high", 1, 1 }, { "c", nil, 2, 1 },
                           { "d", "covered", 0, 1 }, { "d", "first", 1, 2 }, { "d", "backdated", 1, 0 } } do
        assert(topic:append(r[1], r[2], { partition = r[3], timestamp = now + r[4] }))
        assert(state:update())
      end
      assert.equal("a=new c=high d=covered", contents(state))
      assert.equal(3, state:count())
      assert.equal("a=new c=high d=covered", contents(open()))
    end)

    it("write over records of any partition and time, and delete from all of them", function()
      local topic, open = begin(3)
      local state, future = open(), os.time() * 1000 + 600000
      for p = 0, 2 do
        for _, key in ipairs { "kept", "deleted" } do assert(topic:append(key, "old", { partition = p, timestamp = future + p })) end
      end
      local offset = assert(state:put("kept", "new"))
      assert.equal(offset, (select(2, state:entry "kept")))
      assert(state:delete "deleted")
      assert.equal("kept=new", contents(state))
      assert.equal("kept=new", contents(open()))
      for p = 0, 2 do assert.matches("deleted%-$", support.words(topic:records { partition = p })) end
    end)

    if contract.kind == "cluster" then
      it("notice a topic that was recreated with more records", function()
        local topic, open, store, name = begin(1)
        put(topic, "a=1 b=1")
        local state = open()
        assert(store:delete_topic(name))
        topic = contract.await(function() return store:topic(name, { cleanup_policy = "compact" }) end)
        put(topic, "c=1 d=1 e=1")
        contract.await(function() return state:update() end)
        assert.equal("c=1 d=1 e=1", contents(state))
      end)
    end
  end)
end

it("hide expired keys, and keep the deadline in a header", function()
  local topic, store, name = compacted()
  assert(topic:append("gone", "1", { headers = { ["sediment.expires"] = 1 } }))
  assert(topic:append("later", "2", { ttl = "1d" }))
  for _, options in ipairs { {}, { shared = true }, { decode = tostring } } do
    local state = assert(store:table(name, options))
    assert(state:put("short", "3", { ttl = "1h" }))
    assert.equal("later=2 short=3", contents(state))
    assert.is_nil(state:get "gone")
    assert.is_true(state:ttl "short" <= 3600000 and state:ttl "later" > 3600000)
    assert(state:close())
  end
end)

it("set sediment.due with the option delay of put, and have the value at once", function()
  local topic, _, name = compacted()
  local now = require("sediment").now()
  local store = contract.open { clock = function() return now end }
  for _, options in ipairs { {}, { shared = true } } do
    local state = assert(store:table(name, options))
    local offset = assert(state:put("k", "v", { delay = "5m" }))
    local record = support.collect(topic:records { from = offset })[1]
    assert.same({ { "sediment.due", ("%.0f"):format(now + 300000) } }, record.headers)
    assert.equal("v", state:get "k")
    assert(state:close())
  end
end)

describe("report an expiry before a put with an earlier timestamp", function()
  local function changes(watcher, of, last)
    local seen = ""
    repeat
      local key, value = watcher:poll(30000)
      if assert(key, value) == of then seen = seen .. (value or "-") end
    until key == of and value == last
    return seen
  end

  for partitions = 1, 3, 2 do
    for _, shared in ipairs { false, true } do
      it(("(%d partitions, shared = %s)"):format(partitions, tostring(shared)), function()
        local topic, _, name = compacted(partitions)
        local store = contract.open { transactional_id = contract.fresh "tx" }
        local state, past = assert(store:table(name, { shared = shared })), os.time() * 1000 - 60000
        local watcher = assert(store:table(name, { shared = shared })):watch()
        local options = { timestamp = past }
        local function in_transaction(key)
          return store:transaction(function(tx)
            tx:put(state, key, "b", options)
            tx:put(state, key, "c", options)
          end)
        end
        local function directly(key)
          return state:put(key, "b", options) and state:put(key, "c", options)
        end
        local function placed(key)
          return state:put(key, "c", { timestamp = past, partition = 0 })
        end
        for i, write in ipairs { in_transaction, directly, placed } do
          local key = "k" .. i
          assert(topic:append(key, "a", {
            timestamp = past + 1, headers = { ["sediment.expires"] = past + 2 },
            partition = partitions - 1,
          }))
          changes(watcher, key, "a")
          assert(write(key))
          -- A shared table may repeat a change of a key that is in several partitions.
          assert.matches(write == placed and "^a?%-+c$" or "^%-bc$", changes(watcher, key, "c"))
          assert.equal("c", assert(store:table(name)):get(key))
        end
        local marked = 0
        for _, _, value, timestamp, headers in topic:records { partition = partitions - 1 } do
          if not value and timestamp == past + 2 then
            assert.same({ { "sediment.expired" } }, headers)
            marked = marked + 1
          end
        end
        assert.is_true(marked >= 2)
      end)
    end
  end

  it("but writes nothing if that put is rejected", function()
    local topic, store, name = compacted()
    local past = os.time() * 1000 - 60000
    assert(topic:append("k", "a", { headers = { ["sediment.expires"] = past + 1 } }))
    local state = assert(store:table(name))
    fails("too_large", state:put("k", ("x"):rep(2000000), { timestamp = past }))
    local wrong = { timestamp = past, headers = 1 }
    assert.matches("to 'put'", raised(state.put, state, "k", "b", wrong))
    if contract.kind == "cluster" then assert.equal(1, topic:latest()) end
  end)
end)
