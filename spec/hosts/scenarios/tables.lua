-- State tables. Each scenario is called with a store, a topic and its name.
local host = require "scenarios.host"

local elsewhere = host.elsewhere
local equal = host.equal
local eventually = host.eventually
local is_cluster = host.is_cluster
local loop = host.loop
local open = host.open
local start = host.start

local scenarios = {}

function scenarios.follow(store, topic, name)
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

-- The batch is so long that its update yields, which lets the readers run.
function scenarios.on_change_follows_visibility(store, topic, name)
  local count, padding = 1500, ("x"):rep(500)
  for version, shared in ipairs { false, true } do
    local value, batch, reads, stale, state = version .. padding, {}, 0, 0, nil
    local function read(key)
      local last = is_cluster and key or "k" .. count -- A producer may split the batch.
      if state:get "k1" ~= value or state:get(last) ~= value then stale = stale + 1 end
      reads = reads + 1
    end
    local function wake_reader(key, new)
      if new == value then loop.spawn(function() read(key) end) end
    end
    state = assert(store:table(name, { follow = true, shared = shared, on_change = wake_reader }))
    for i = 1, count do batch[i] = { key = "k" .. i, value = value } end
    assert(topic:append_batch(batch))
    eventually(function() return reads == count end)
    equal(0, stale)
    assert(state:close())
  end
end

function scenarios.kv_waiters(store, _, name)
  for _, options in ipairs { {}, { follow = true } } do
    local kv, waiters = assert(store:kv(name .. "-kv", options)), {}
    for i = 1, 3 do waiters[i] = start(function() return kv:wait() end) end
    assert(kv:put("k", tostring(options.follow)))
    for _, waited in ipairs(waiters) do assert(waited() > 0) end
    assert(kv:close())
  end
end

-- An event topic gets no tombstone, so the log's end does not move.
function scenarios.removed_key_ends_wait(store, topic, name)
  for _, shared in ipairs { false, true } do
    assert(topic:append("a", "1") and topic:append("b", "1"))
    local rows = assert(store:table(name, { shared = shared }))
    local waited, has_ended = start(function() return rows:wait() end)
    equal(false, has_ended())
    elsewhere "assert(t:erase 'a')"
    assert(waited() > 0)
    equal(nil, rows:get "a")
    assert(rows:close())
  end
end

-- Each read sees the writes before its call, although the reads share their updates.
function scenarios.concurrent_reads(store, _, name)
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

-- On a cluster a call yields many times, and another coroutine closes the table meanwhile.
function scenarios.close_table(store, topic, name)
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

function scenarios.watch(store, _, name)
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

function scenarios.recreated_feed(store, topic, name)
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

function scenarios.changed_topic(store, _, name)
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

function scenarios.large_table(store, topic, name)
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
function scenarios.busy_table(store, _, name)
  local state, count = assert(store:table(name, { shared = true })), 0
  while not state.deferred do
    count = count + 1
    assert(state:put(count, ("v"):rep(100)))
  end
  equal(0.5, state:incr("sum", 0.5, { init = 0 }))
  assert(state:expire("sum", "1d"))
  equal(count + 1, state:count())
end

function scenarios.raising_callback(store, topic, name)
  local state = assert(store:table(name, { follow = true, on_change = function(key)
    assert(key == "good")
  end }))
  state.scheduler.host.log = function() end
  for i = 1, 200 do topic:append(i, "v") end
  topic:append("good", "v")
  eventually(function() return state:get "good" end)
end

function scenarios.background_snapshot(store, topic, name)
  assert(topic:append("k", "v"))
  local options = { snapshot = true, snapshot_every = 1 }
  assert(assert(store:table(name, options)):close())
  local state = assert(store:table(name, options))
  equal("snapshot", state:stats().origin)
  assert(state:put("k", "w") and state:snapshot())
  equal(nil, state:stats().snapshot_failure)
end

function scenarios.whole_transactions(store, topic, name)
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
function scenarios.held_state_dir(_, topic, name)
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

return scenarios
