-- Appending, reading and consuming. Each scenario is called with a store, a topic and its name.
local host = require "scenarios.host"

local elsewhere = host.elsewhere
local equal = host.equal
local eventually = host.eventually
local is_cluster = host.is_cluster
local loop = host.loop
local open = host.open
local path = host.path
local start = host.start

local scenarios = {}

function scenarios.tail(_, topic)
  local ticks, keys = 0, {}
  local tailed, is_done = start(function()
    for _, key in topic:records { follow = true, to = 20 } do keys[#keys + 1] = key end
  end)
  loop.spawn(function()
    while not is_done() do
      loop.sleep(10)
      ticks = ticks + 1
    end
  end)
  for i = 1, 20 do
    local before = ticks
    equal(i - 1, topic:append(i, "v", { sync = true }))
    eventually(function() return keys[i] == tostring(i) and ticks > before end)
  end
  tailed()
end

function scenarios.durable(_, topic)
  local yields = 0
  for _ = 1, 50 do
    local has_yielded
    loop.spawn(function() has_yielded = true end)
    local offset = assert(topic:append("k", "v", { sync = true }))
    yields = yields + (has_yielded and 1 or 0)
    assert(is_cluster or topic:stats().partitions[0].durable_offset > offset)
  end
  assert(yields > 0)
  equal(51, select(2, topic:append_batch({ { key = "a" }, { key = "b" } }, { sync = true })))
  equal(52, topic:append_async("k", "v", { sync = true }):wait())
  equal(53, topic:flush())
  equal(10, topic:delete_records(10))
end

function scenarios.other_process(_, topic)
  equal(nil, topic:wait(0, 20))
  local waited, is_done = start(function() return topic:wait(0) end)
  assert(not is_done())
  elsewhere 't:append("k", "v")'
  equal(1, waited())
end

function scenarios.crowd(_, topic)
  local waiters = {}
  for i = 1, 200 do
    loop.spawn(function() waiters[i] = topic:wait(i % 2) end)
  end
  loop.sleep(10)
  for offset = 1, 2 do
    topic:append("k", "v")
    for i = offset + 1, 200, 2 do eventually(function() return waiters[i] == offset end) end
  end
end

function scenarios.transaction(store, _, name)
  local state, has_yielded = assert(store:table(name, { shared = true })), false
  local events, waiters, failure = assert(store:topic(name .. "-events", {})), {}, {}
  local function add(tx)
    local n = tx:get(state, "n") or 0
    loop.sleep(1)
    tx:put(state, "n", n + 1)
    tx:append(events, nil, n + 1)
  end
  for i = 1, 8 do
    waiters[i] = start(function() return store:transaction(add, { sync = i % 2 == 0 }) end)
  end
  for i = 1, 8 do equal(true, waiters[i]()) end
  equal("8", state:get "n")
  equal(8, events:latest())
  loop.spawn(function() has_yielded = true end)
  repeat
    assert(store:transaction(function(tx) tx:append(events, "k", "v") end, { sync = true }))
  until has_yielded
  for _, raised in ipairs { failure, "text" } do
    equal(raised, select(2, pcall(store.transaction, store, function() error(raised, 0) end)))
  end
end

function scenarios.cluster_transaction(_, _, name)
  local own = open { transactional_id = name }
  local events, state = assert(own:topic(name)), assert(own:table(name))
  assert(events:append("input", "1"))
  local consumer = assert(own:consumer { group = name, topics = { name } })
  local function poll() equal("input", assert(consumer:poll { timeout_ms = 600000 })[1].key) end
  equal("unsupported", (select(3, own:transaction(function(tx)
    poll()
    tx:get(state, "k")
  end))))
  poll()
  local waiters, has_yielded = {}, false
  for i = 1, 4 do
    waiters[i] = start(function()
      return own:transaction(function(tx)
        tx:append(events, "event", i)
        loop.sleep(1)
        tx:put(state, i, "v")
        if i == 2 then tx:append(events, "k", "v", { partition = 5 }) end
      end)
    end)
  end
  for i = 1, 4 do equal(i == 2 and "unknown_partition" or nil, (select(3, waiters[i]()))) end
  for i = 1, 4 do equal(i ~= 2, state:get(i) == "v") end
  assert(own:transaction(function(tx)
    tx:commit_offsets(consumer)
    loop.spawn(function() has_yielded = true end)
  end))
  assert(has_yielded)
  equal(1, consumer:committed(name))
  local runs, is_overtaken = 0, false
  local function poll_one() return assert(consumer:poll { max = 1, timeout_ms = 600000 })[1] end
  local slow = start(function()
    return own:transaction(function()
      runs = runs + 1
      if runs > 1 then return end
      is_overtaken = poll_one().offset
      eventually(function() return is_overtaken == true end)
    end)
  end)
  eventually(function() return is_overtaken end)
  equal(is_overtaken, poll_one().offset)
  is_overtaken = true
  equal(true, slow())
  equal(2, runs)
  local count = 0
  for _ in events:records() do count = count + 1 end
  equal(7, count)
  assert(consumer:close() and own:close())
end

function scenarios.consumer(store, _, name)
  local consumer = assert(store:consumer { group = name, topics = { name } })
  local polled = start(function() return consumer:poll { timeout_ms = 600000 } end)
  elsewhere 't:append("k", "v")'
  equal("k", assert(polled())[1].key)
  assert(consumer:commit(nil, { sync = true }))
  equal(1, consumer:committed(name))
  if is_cluster then return assert(consumer:close()) end
  polled = start(function() return consumer:poll { timeout_ms = 600000 } end)
  assert(consumer:close())
  equal("closed", select(3, polled()))
end

function scenarios.readonly(_, _, name)
  local reader = open { readonly = true }
  for offset = 0, 3 do
    local waited = start(function() return reader:topic(name):wait(offset) end)
    elsewhere 't:append("k", "v")'
    equal(offset + 1, waited())
  end
  assert(reader:close())
end

function scenarios.ended(_, topic, name)
  local other = open()
  local own, state = assert(other:topic(name)), assert(other:table(name))
  assert(other:table(name, { follow = true, shared = true }))
  local waited = start(function() return own:wait(0) end)
  local updated = start(function() return state:wait() end)
  assert(state:close())
  equal("closed", select(3, updated()))
  assert(other:close())
  equal("closed", select(3, waited()))
  waited = start(function() return topic:wait(0) end)
  elsewhere(("s:delete_topic(%q)"):format(name))
  equal("unknown_topic", select(3, waited()))
end

function scenarios.tier(store, _, name)
  assert(store:close())
  local options = { options = { remote_storage_url = "file://" .. path .. "-tier" } }
  store = open(options)
  local topic =
    assert(store:topic(name, { remote_storage_enable = true, local_retention_bytes = 0 }))
  for i = 1, 30 do topic:append(i, ("v"):rep(70000)) end
  assert(topic:roll() and store:maintain().failed == 0 and store:close())
  store = open(options)
  local count, has_yielded = 0, false
  loop.spawn(function() has_yielded = true end)
  for _ in store:topic(name):records() do count = count + 1 end
  equal("30 true", count .. " " .. tostring(has_yielded))
  equal(30, store:table(name):count())
  assert(store:close())
end

function scenarios.backlog(store, topic, name)
  for i = 1, 6000 do topic:append(i, "v") end
  for _, read in ipairs {
    function(consumer)
      for record in consumer:records { follow = true } do
        if record.offset == 5999 then break end
      end
    end,
    function(consumer)
      while consumer:position(name) < 6000 do assert(consumer:poll { timeout_ms = 1000 }) end
    end,
  } do
    local has_yielded
    loop.spawn(function() has_yielded = true end)
    read(assert(store:consumer { topics = { name } }))
    equal(true, has_yielded)
  end
end

-- Each would commit the record that the other is still handling.
function scenarios.shared_commits(store, topic, name)
  for i = 1, 3 do topic:append(i, "v") end
  local consumer, is_released = assert(store:consumer { group = name, topics = { name } }), false
  local second = consumer:records { commit_every = 1 }
  local handled = start(function()
    consumer:records { commit_every = 1 }()
    eventually(function() return is_released end)
  end)
  eventually(function() return consumer:position(name) == 1 end)
  assert(select(2, pcall(second)):find "another coroutine")
  assert(select(2, pcall(consumer.records, consumer)):find "has not ended")
  equal(nil, consumer:committed(name))
  is_released = true
  handled()
  assert(consumer:commit())
  equal(1, consumer:records { commit_every = 1 }().offset)
end

function scenarios.reused_record(store, topic, name)
  local batch, count = {}, 0
  for i = 1, 2000 do batch[i] = { value = i % 2 == 0 and tostring(i) or nil, key = "k" } end
  local consumer = assert(store:consumer { group = name, topics = { name } })
  local handled = start(function()
    local first
    for record in consumer:records { reuse = true, follow = true, commit_every = 700 } do
      count, first = count + 1, first or record
      equal(first, record)
      equal(batch[count].value, record.value)
      if count == #batch then break end
    end
  end)
  assert(topic:append_batch(batch))
  handled()
  equal(2000, consumer:position(name))
  assert(consumer:committed(name) >= 1300)
end

-- Only for Tarantool.
function scenarios.cancel(_, topic)
  local fiber, fio, waiters = require "fiber", require "fio", {}
  collectgarbage "stop"
  local before = #fio.listdir "/proc/self/fd"
  for i = 1, 100 do waiters[i] = fiber.create(pcall, topic.wait, topic, 0) end
  for _, waiter in ipairs(waiters) do waiter:cancel() end
  for _, waiter in ipairs(waiters) do
    eventually(function() return waiter:status() == "dead" end)
  end
  assert(#fio.listdir "/proc/self/fd" < before + 25)
end

function scenarios.unyielding(store, topic, name)
  for i = 1, 5000 do topic:append(i, "v") end
  string.gsub("x", "x", function()
    equal(5000, topic:append("k", "v", { sync = true }))
    equal(nil, topic:wait(5001, 1))
    equal(5001, store:table(name):count())
  end)
end

return scenarios
