-- Runs calls that wait on an event loop. A call that blocks the loop or misses its wake-up hangs.
--     LUA scenarios.lua LOOP PATH SCENARIO...
package.path = arg[0]:gsub("[^/]*$", "?.lua;") .. package.path
local sediment = require "sediment"
local loop = require("loops")[arg[1]]()

require("sediment.scheduler.poller").fallback_ms = 1e9

local path, is_cluster = arg[2], arg[2]:find "^kafka://"
local store, topic, name

local function equal(expected, found)
  if expected ~= found then error(("%s is not %s"):format(tostring(found), expected), 2) end
end

-- Returns a function that waits for the results of `f`, which runs in another coroutine.
local function start(f)
  local results
  loop.spawn(function() results = { f() } end)
  loop.sleep(10)
  return function()
    while not results do loop.sleep(1) end
    return (rawget(table, "unpack") or unpack)(results, 1, 3)
  end, function() return results ~= nil end
end

local function eventually(f)
  while not f() do loop.sleep(1) end
end

local function elsewhere(code)
  local program = ('local s = require("sediment").open(%q) local t = s:topic(%q) %s s:close()')
    :format(path, name, code)
  local pipe = assert(io.popen(arg[-1] .. " -", "w"))
  assert(pipe:write(program) and pipe:close())
end

local function open(options)
  options = options or {}
  options.scheduler = loop.scheduler
  return assert(sediment.open(path, options))
end

local scenarios = {}

function scenarios.tail()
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

function scenarios.durable()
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

function scenarios.other_process()
  equal(nil, topic:wait(0, 20))
  local waited, is_done = start(function() return topic:wait(0) end)
  assert(not is_done())
  elsewhere 't:append("k", "v")'
  equal(1, waited())
end

function scenarios.crowd()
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

function scenarios.transaction()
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

function scenarios.cluster_job()
  local job, message, code = store:job { group = name, topics = { name }, on_record = error }
  equal(nil, job)
  equal("unsupported", code)
  assert(message:find "sediment%.mirror", message)
end

function scenarios.cluster_transaction()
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

function scenarios.consumer()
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

function scenarios.follow()
  for _, shared in ipairs { false, not is_cluster } do
    local state = assert(store:table(name, { follow = true, shared = shared }))
    local value = tostring(topic:latest())
    loop.sleep(10)
    elsewhere(("t:append('k', %q)"):format(value))
    eventually(function() return state:get "k" == value end)
    assert(state:put("own", value, { sync = true }))
    assert(state:close())
  end
end

function scenarios.kv_waiters()
  for _, options in ipairs { {}, { follow = true } } do
    local kv, waiters = assert(store:kv(name .. "-kv", options)), {}
    for i = 1, 3 do waiters[i] = start(function() return kv:wait() end) end
    assert(kv:put("k", tostring(options.follow)))
    for _, waited in ipairs(waiters) do assert(waited() > 0) end
    assert(kv:close())
  end
end

-- Each read sees the writes before its call, although the reads share their updates.
function scenarios.concurrent_reads()
  local kv, writer = assert(store:kv(name .. "-kv")), assert(store:topic(name .. "-kv"))
  local catch_up, updates, finished, stale = kv.catch_up, 0, 0, 0
  rawset(kv, "catch_up", function(...)
    updates = updates + 1
    return catch_up(...)
  end)
  for round = 1, 5 do
    assert(writer:append("k", round))
    for _ = 1, 20 do
      loop.spawn(function()
        if (tonumber(kv:get "k") or 0) < round then stale = stale + 1 end
        finished = finished + 1
      end)
    end
  end
  eventually(function() return finished == 100 end)
  equal(0, stale)
  assert(updates < 50, updates .. " updates")
end

-- A write that the close interrupts on a cluster succeeds, or says that it may have.
function scenarios.close_during_requests()
  local other, results = open { transactional_id = name }, {}
  local own, state = assert(other:topic(name)), assert(other:table(name))
  local writes = {
    function() return state:put("k", "v") end,
    function() return own:append_batch { { key = "k", value = "v" } } end,
    function() return other:transaction(function(tx) tx:append(own, "k", "v") end) end,
  }
  local begun = 0
  for _, write in ipairs(writes) do assert(write()) end
  for i, write in ipairs(writes) do
    loop.spawn(function()
      begun = begun + 1
      results[i] = { pcall(write) }
    end)
  end
  repeat loop.sleep(0) until begun == #writes
  assert(other:close())
  eventually(function() return results[1] and results[2] and results[3] end)
  for i, result in ipairs(results) do
    assert(result[1], result[2])
    assert(result[2] or result[3]:find "may have" and (i < 3 or result[5] == "unknown"), result[3])
  end
end

-- On a cluster a call yields many times, and another coroutine closes the table meanwhile.
function scenarios.close_table()
  local calls = {
    update = function(state) return state:update() end,
    wait = function(state) return state:wait(1) end,
    poll = function(state) return state:watch():poll(1) end,
    put = function(state) return state:put("k", "v") end,
  }
  local function close_during(call, shared, turns)
    local state, has_begun, result = assert(store:table(name, { shared = shared })), false, nil
    assert(topic:append("k", "v"))
    loop.spawn(function()
      has_begun = true
      result = { pcall(calls[call], state) }
    end)
    repeat loop.sleep(0) until has_begun
    for _ = 1, turns do
      if not result then loop.sleep(0) end
    end
    assert(state:close())
    eventually(function() return result end)
    assert(result[1], ("%s after %d turns: %s"):format(call, turns, tostring(result[2])))
    if result[2] == nil and result[3] then equal("closed", result[4]) end
  end
  for call in pairs(calls) do
    for turns = 0, 12 do
      close_during(call, true, 2 ^ turns - 1)
      close_during(call, false, 2 ^ turns - 1)
    end
  end
end

function scenarios.watch()
  local seen, polls = {}, {}
  local state = assert(store:table(name, {
    shared = true, follow = true,
    on_change = function(key, value)
      loop.sleep(1)
      seen[key] = value
    end,
  }))
  for i = 1, 10 do
    local watcher = state:watch { prefix = i .. "/" }
    polls[i] = { start(function() return watcher:poll() end) }
  end
  elsewhere "for i = 1, 9 do t:append(i .. '/k', i) end"
  for i = 1, 9 do
    local key, value, offset = polls[i][1]()
    equal(("%d/k %d %d"):format(i, i, i - 1), ("%s %s %d"):format(key, value, offset))
  end
  eventually(function() return seen["9/k"] end)
  local watcher = state:watch()
  local polled = start(function() return watcher:poll() end)
  if is_cluster then assert(state:delete "1/k") else elsewhere "t:delete_records(1)" end
  equal("1/k", (polled()))
  eventually(function() return not seen["1/k"] end)
  polled = start(function() return watcher:poll() end)
  watcher:close()
  if is_cluster then assert(state:put("k", "v")) end
  equal("closed", select(3, polled()))
  equal(false, polls[10][2]())
  state:close()
  equal("closed", select(3, polls[10][1]()))
end

function scenarios.recreated_feed()
  local seen = {}
  assert(topic:append("old", "1") and topic:append("both", "1"))
  assert(store:table(name, {
    shared = true, follow = true, on_change = function(key, value) seen[key] = value end,
  }))
  assert(store:delete_topic(name))
  topic = assert(store:topic(name, {}))
  assert(topic:append("new", "1") and topic:append("both", "2"))
  eventually(function() return seen.new and seen.both == "2" and not seen.old end)
end

function scenarios.changed_topic()
  for _, shared in ipairs { false, true } do
    local state = assert(store:table(name, { follow = true, shared = shared }))
    loop.sleep(10)
    elsewhere 't:alter { partitions = 256 } t:append("far", "1", { partition = 255 })'
    eventually(function() return state:get "far" end)
    elsewhere(("s:delete_topic(%q) s:topic(%q, {}):append('new', '1')"):format(name, name))
    eventually(function() return state:get "new" and not state:get "far" end)
    assert(state:close())
  end
end

function scenarios.large_table()
  for i = 1, 30000 do topic:append(i, "v") end
  local state, has_yielded
  loop.spawn(function() has_yielded = true end)
  state = assert(store:table(name, { decode = function(value)
    if value == "slow" then loop.sleep(30) end
    return value
  end }))
  equal(true, has_yielded)
  topic:append("a", "slow")
  local updated = start(function() return state:update() end)
  assert(state:put("b", "1"))
  equal("slow", state:get "a")
  assert(updated())
end

-- A rewrite of the file goes on in the background.
function scenarios.busy_table()
  local state, count = assert(store:table(name, { shared = true })), 0
  while not state.deferred do
    count = count + 1
    assert(state:put(count, ("v"):rep(100)))
  end
  equal(0.5, state:incr("sum", 0.5, { init = 0 }))
  assert(state:expire("sum", "1d"))
  equal(count + 1, state:count())
end

function scenarios.readonly()
  local reader = open { readonly = true }
  for offset = 0, 3 do
    local waited = start(function() return reader:topic(name):wait(offset) end)
    elsewhere 't:append("k", "v")'
    equal(offset + 1, waited())
  end
  assert(reader:close())
end

function scenarios.ended()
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

function scenarios.tier()
  assert(store:close())
  local options = { options = { remote_storage_url = "file://" .. path .. "-tier" } }
  store = open(options)
  topic = assert(store:topic(name, { remote_storage_enable = true, local_retention_bytes = 0 }))
  for i = 1, 30 do topic:append(i, ("v"):rep(70000)) end
  assert(topic:roll() and store:maintain().failed == 0 and store:close())
  store = open(options)
  local count, has_yielded = 0, false
  loop.spawn(function() has_yielded = true end)
  for _ in store:topic(name):records() do count = count + 1 end
  equal("30 true", count .. " " .. tostring(has_yielded))
  equal(30, store:table(name):count())
end

function scenarios.backlog()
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
function scenarios.shared_commits()
  for i = 1, 3 do topic:append(i, "v") end
  local consumer, is_released = assert(store:consumer { group = name, topics = { name } }), false
  local handled = start(function()
    consumer:records { commit_every = 1 }()
    eventually(function() return is_released end)
  end)
  eventually(function() return consumer:position(name) == 1 end)
  assert(select(2, pcall(consumer:records { commit_every = 1 })):find "another coroutine")
  equal(nil, consumer:committed(name))
  is_released = true
  handled()
  equal(1, consumer:records { commit_every = 1 }().offset)
end

function scenarios.reused_record()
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

function scenarios.raising_callback()
  local state = assert(store:table(name, { follow = true, on_change = function(key)
    assert(key == "good")
  end }))
  state.scheduler.host.log = function() end
  for i = 1, 200 do topic:append(i, "v") end
  topic:append("good", "v")
  eventually(function() return state:get "good" end)
end

function scenarios.close_store()
  local logged = {}
  rawset(io, "stderr", { write = function(_, line) logged[#logged + 1] = line end })
  local other, directory = open(), os.tmpname()
  os.remove(directory)
  local own, state = assert(other:topic(name)), assert(other:table(name))
  local shared = assert(other:table(name, { shared = true, follow = true }))
  local function consumer() return assert(other:consumer { topics = { name } }) end
  local function raised(iterator) return nil, nil, select(2, pcall(iterator)).code end
  local polling, iterating, waiters = consumer(), consumer(), {}
  local mirror = assert(sediment.mirror { source = other, target = directory, topic = name })
  for i, wait in ipairs {
    function() return own:wait(0) end,
    function() return raised(own:records { follow = true }) end,
    function() return state:wait() end,
    function() return shared:wait() end,
    function() return state:watch():poll() end,
    function() return shared:watch():poll() end,
    function() return polling:poll { timeout_ms = 1e6 } end,
    function() return raised(iterating:records { follow = true }) end,
  } do waiters[i] = start(wait) end
  assert(mirror:wait())
  local ran = start(function() return mirror:run() end)
  assert(other:close())
  for i, waited in ipairs(waiters) do equal(i .. "closed", i .. tostring(select(3, waited()))) end
  equal(true, ran())
  equal("stopped", mirror:stats().state)
  equal(0, mirror:stats().errors)
  equal("", table.concat(logged))
  os.execute(("rm -rf '%s'"):format(directory))
end

function scenarios.close_during_work()
  for i = 1, 3000 do topic:append(i, "v") end
  for _, work in ipairs {
    function(other) return other:table(name) end,
    function(other) return other:topic(name):delete_records(1) end,
    function(other)
      local next_record = other:topic(name):records { follow = true }
      return nil, nil, select(2, pcall(function() repeat until not next_record() end)).code
    end,
  } do
    local other = open()
    loop.spawn(function() assert(other:close()) end)
    local result, _, code = work(other)
    assert(result or code == "closed", code)
  end
end

function scenarios.first_appends_keep_order()
  local calls, done = 0, 0
  for _ = 1, 30 do
    loop.spawn(function()
      calls = calls + 1
      equal(calls - 1, topic:append("k", "v", { sync = true }))
      done = done + 1
    end)
  end
  eventually(function() return done == 30 end)
end

function scenarios.background_snapshot()
  assert(topic:append("k", "v"))
  local options = { snapshot = true, snapshot_every = 1 }
  assert(assert(store:table(name, options)):close())
  local state = assert(store:table(name, options))
  equal("snapshot", state:stats().origin)
  assert(state:put("k", "w") and state:snapshot())
  equal(nil, state:stats().snapshot_failure)
end

function scenarios.whole_transactions()
  local function decode(text)
    loop.sleep(1)
    return text
  end
  local state, is_done = assert(store:table(name, { decode = decode })), false
  assert(store:transaction(function(tx)
    for key = 1, 5 do tx:append(topic, key, "v") end
  end))
  loop.spawn(function() is_done = assert(state:update()) end)
  repeat
    loop.sleep(0)
    equal(state:get(1), state:get(5))
  until is_done
  equal(5, state:count())
end

-- For a cluster, under held_disk.c.
function scenarios.held_state_dir()
  local directory = os.getenv "HELD_DISK"
  assert(topic:append("k", "v"))
  for _, is_offline in ipairs { false, true, true } do
    local other
    equal(nil, require("held_calls").check(directory, loop, function()
      other = open { state_dir = directory .. "/state" }
      return assert(other:table(name, { shared = true, offline = is_offline })):get "k" == "v"
    end))
    assert(other:close())
  end
end

-- Only for Tarantool.
function scenarios.cancel()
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

-- Returns the results of `f`. `meanwhile` starts once that has yielded.
local function begin(f, meanwhile)
  local results
  loop.spawn(function()
    loop.spawn(meanwhile)
    results = { pcall(f) }
  end)
  eventually(function() return results end)
  assert(results[1], results[2])
  return results[2], results[3], results[4]
end

local SYNC = { sync = true }

function scenarios.closed_during_sync()
  local writes = {
    append = function(c) return c.topic:append("k", "v", SYNC) end,
    batch = function(c) return c.topic:append_batch({ { key = "k", value = "v" } }, SYNC) end,
    put = function(c) return c.state:put("k", "v", SYNC) end,
    incr = function(c) return c.state:incr("n", 1, { init = 0, sync = true }) end,
    spread = function(c)
      assert(c.topic:alter { partitions = 2 })
      return c.state:put("k", "v", { partition = 0, sync = true })
    end,
    flush = function(c) return c.topic:append("k", "v") and c.topic:flush() end,
    commit = function(c) return c.topic:append("k", "v") and c.consumer:commit(nil, SYNC) end,
    transaction = function(c)
      return c.store:transaction(function(tx) tx:put(c.state, "k", "v") end, SYNC)
    end,
    async = function(c)
      assert(c.topic:append_async("k", "v", SYNC))
      return c.topic:flush()
    end,
  }
  for kind, write in pairs(writes) do
    for _, is_first_use in ipairs { true, false } do
      local c, own, is_closed = { store = open() }, kind .. tostring(is_first_use), false
      c.topic = assert(c.store:topic(own, {}))
      c.state = assert(c.store:table(own, { shared = is_first_use }))
      c.consumer = assert(c.store:consumer { group = own, topics = { own } })
      assert(is_first_use or write(c))
      local before = c.topic:latest()
      local done, message, code = begin(function() return write(c) end, function()
        is_closed = assert(c.store:close())
      end)
      eventually(function() return is_closed end)
      local has_not_begun = kind == "transaction" and is_first_use
      assert(done or code == "closed" and (has_not_begun or kind == "async"),
        ("%s: %s"):format(own, tostring(message)))
      equal(before + ((done or kind == "async") and 1 or 0), store:topic(own):latest())
    end
  end
end

-- A write returns its offset if its record is in the log, and never raises.
function scenarios.closed_during_table_writes()
  for _, closes in ipairs { "store", "state" } do
    for _, backlog in ipairs { 0, 20000 } do
      local c, own, results, is_closed = { store = open() }, closes .. backlog, {}, false
      c.state = assert(c.store:kv(own))
      c.topic = assert(c.store:topic(own))
      for i = 1, backlog do assert(c.topic:append("old" .. i, "x")) end
      local function incr() return c.state:incr("n", 1, { init = 0, sync = true }) end
      for i, write in ipairs { function() return c.state:put("k", "v") end, incr, incr } do
        loop.spawn(function() results[i] = not is_closed and { pcall(write) } or { true } end)
      end
      loop.spawn(function() is_closed = assert(c[closes]:close()) end)
      eventually(function() return is_closed and results[1] and results[2] and results[3] end)
      local written = 0
      for _, result in ipairs(results) do
        local done = result[2]
        assert(result[1] and (done or (result[4] or "closed") == "closed"), result[3] or done)
        written = written + (done and 1 or 0)
      end
      c.store:close()
      equal(backlog + written, store:topic(own):latest())
    end
  end
end

-- The first call waits for a thread to reserve offsets, and the second is made meanwhile.
function scenarios.no_write_overtakes()
  local writes = {
    append = function(c) return c.topic:append("k", "2") end,
    options = function(c) return c.topic:append("k", 2, { timestamp = sediment.now() }) end,
    batch = function(c) return c.topic:append_batch { { key = "k", value = "2" } } end,
    async = function(c) return c.topic:append_async("k", "2") end,
    put = function(c) return c.state:put("k", "2") end,
    incr = function(c) return c.state:incr("k", 1, { init = 0 }) end,
    transaction = function(c)
      return store:transaction(function(tx) tx:append(c.topic, "k", "2") end)
    end,
    blocking = function(c)
      return string.gsub("x", "x", function() assert(c.topic:append("k", "2", SYNC)) end)
    end,
  }
  for kind, write in pairs(writes) do
    for _, partitions in ipairs { 1, 3 } do
      local own, is_written, values = kind .. partitions, false, {}
      local c = { topic = assert(store:topic(own, { partitions = partitions })) }
      c.state = assert(store:table(own, { shared = true }))
      local _, p = assert(begin(function() return c.topic:append("k", "1", SYNC) end,
        function() is_written = assert(write(c)) end))
      eventually(function() return is_written end)
      for _, _, value in c.topic:records { partition = p } do values[#values + 1] = value end
      equal(own .. ": 1 2", own .. ": " .. table.concat(values, " "))
    end
  end
end

function scenarios.arguments_are_read_at_the_call()
  local header = { "h", "old" }
  local records = { { key = "k", value = "old", headers = { header } } }
  local function edit() records[1].value, records[2], header[2] = "new", records[1], "new" end
  assert(begin(function() return topic:append_batch(records, SYNC) end, edit))
  header[2] = "old"
  local other, options = assert(store:topic("other", {})), { sync = true, headers = { header } }
  assert(begin(function() return other:append("k", "old", options) end, edit))
  for _, each in ipairs { topic, other } do
    local _, _, value, _, headers = each:records()()
    equal("1 old old", ("%d %s %s"):format(each:latest(), value, headers[1][2]))
  end
end

-- Below a C function nothing can yield, so the calls block.
function scenarios.mirror()
  rawset(io, "stderr", { write = function() end }) -- The way back retries until it has a source.
  local directory = os.tmpname()
  os.remove(directory)
  local here = assert(sediment.open(directory, { scheduler = loop.scheduler }))
  local options = { source = store, target = here, topic = name }
  local out = assert(sediment.mirror(options))
  local back = assert(sediment.mirror {
    source = directory, target = path, topic = name, target_topic = name .. "-back",
    source_id = "edge", scheduler = loop.scheduler,
  })
  for i = 1, 3000 do assert(topic:append_async(i, "v")) end
  assert(topic:flush())
  assert(out:wait())
  local standby = assert(sediment.mirror(options))
  assert(out:close())
  assert(topic:append("last", "v"))
  assert(standby:wait() and back:wait() and back:close())
  local count = 0
  for _ in assert(store:topic(name .. "-back")):records() do count = count + 1 end
  equal(3001, count)
  assert(here:close())
  eventually(function() return standby:stats().state == "stopped" end)
  os.execute(("rm -rf '%s'"):format(directory))
end

-- The job, and then its store, is closed while a record is half handled.
function scenarios.job_yields_across_close()
  local held, is_holding
  local function open_job(on)
    local counts
    return assert(on:job {
      group = name, topics = { name }, exactly_once = true, checkpoint = false,
      init = function(_, own) counts = assert(own:kv(name .. "-counts")) end,
      on_record = function(record)
        assert(counts:incr("before", 1, { init = 0 }))
        is_holding = record.key == held
        eventually(function() return record.key ~= held end)
        assert(counts:incr("after", 1, { init = 0 }))
      end,
    })
  end
  local function hold(key, on)
    held, is_holding = key, false
    assert(topic:append_batch { { key = "a" }, { key = key }, { key = "z" } })
    local job = open_job(on)
    eventually(function() return is_holding end)
    return job
  end
  local function counted()
    local counts = assert(store:table(name .. "-counts"))
    equal(counts:get "before", counts:get "after")
    return tonumber((counts:get "after"))
  end

  local job = hold("first", store)
  local closed, is_closed = start(function() return job:close() end)
  equal(false, is_closed())
  held = nil
  equal(true, closed())
  equal("stopped", job:stats().state)
  assert(counted() >= 2)
  equal(counted(), job:stats().records)

  local other = open()
  job = hold("second", other)
  local standby = open_job(store)
  assert(other:close())
  held = nil
  eventually(function() return job:stats().state == "stopped" end)
  assert(standby:wait() and standby:close())
  equal(6, counted())
end

function scenarios.cluster_queue()
  local queue, message, code = store:queue(name, { group = name })
  equal(nil, queue)
  equal("unsupported", code)
  assert(message:find "mirror the topic", message)
end

for title, scenario in pairs(require "queue_scenarios") do
  scenarios[title] = function()
    scenario {
      store = store, topic = topic, name = name, path = path, lua = arg[-1], open = open,
      spawn = loop.spawn, sleep = loop.sleep,
    }
  end
end

function scenarios.unyielding()
  for i = 1, 5000 do topic:append(i, "v") end
  string.gsub("x", "x", function()
    equal(5000, topic:append("k", "v", { sync = true }))
    equal(nil, topic:wait(5001, 1))
    equal(5001, store:table(name):count())
  end)
end

for i = 3, #arg do
  local is_done
  name = ("%s-%s-%.0f"):format(arg[1], arg[i], sediment.now())
  store = open()
  topic = assert(store:topic(name, { retention_ms = -1 }))
  loop.spawn(function()
    scenarios[arg[i]]()
    assert(store:close())
    is_done = true
  end)
  loop.run()
  print(arg[i] .. (is_done and " ok" or " never finished"))
end
