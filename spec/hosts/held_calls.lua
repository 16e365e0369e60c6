-- The calls that yield, on the disk of held_disk.c. Each is the first use of a store of its own.
local SYNC, EXPIRING = { sync = true }, { sync = true, ttl = "1h" }
local SHARED, SNAPSHOT = { shared = true }, { snapshot = true, snapshot_every = 1 }

local function fill(c) return c.topic:append("k", "1", { partition = 0 }) end
local function open_table(c) return c.store:table("t", SHARED) end
local function join(c) return fill(c) and c.store:consumer { group = "g", topics = { "t" } } end
local function flush_each(c) return c.topic:alter { flush_messages = 1 } and open_table(c) end

-- Each record takes a segment.
local function preallocate(c)
  return c.topic:alter { preallocate = true, segment_bytes = 65536 } and fill(c)
end

local function mirror(c)
  return assert(c.loop.mirror { source = c.store, target = c.path .. "-target", topic = "t" })
end

local function commit(c, options)
  return c.store:transaction(function(tx) tx:put(c.it, "k", "v", options) end, SYNC)
end

local function open_queue(c) return assert(c.store:queue("t", { group = "g" })) end

local function use_queue(c)
  local queue, is_done = open_queue(c), false
  assert(queue:retry(assert(queue:take()), { delay = 0 }))
  assert(queue:reject(assert(queue:take { timeout_ms = "1m" })))
  for _ = 1, 2 do assert(c.topic:append("k", "v", SYNC)) end
  local task = assert(queue:take())
  assert(queue:extend(task) and queue:ack(task))
  assert(queue:pause() and queue:run { state = "dead" } and queue:tasks() and queue:resume())
  assert(queue:work(function() is_done = true end))
  while not is_done do c.loop.sleep(1) end
  return queue:stats() and queue:close()
end

-- `before` may block, and its result is `c.it`. `earlier` runs before a clean shutdown.
local CALLS = {
  append = { function(c) return c.topic:append("k", "v", SYNC) end },
  keyless = {
    function(c) return c.topic:append(nil, 1, SYNC) and c.topic:append(nil, 2, SYNC) end,
  },
  append_ttl = { function(c) return c.topic:append(7, "v", EXPIRING) end },
  batch = { function(c) return c.topic:append_batch({ { key = "k", value = "v" } }, EXPIRING) end },
  tombstone = {
    before = function(c) return fill(c) and c.topic:alter { partitions = 7 } end,
    function(c) return c.topic:append("k", nil, SYNC) end,
  },
  roll = {
    before = preallocate,
    function(c)
      local value = ("v"):rep(40000)
      for i = 1, 6 do assert(c.topic:append("k", value, { partition = 0, sync = i % 3 == 0 })) end
      return c.store:transaction(function(tx)
        tx:append(c.topic, "k", value, { partition = 0 })
      end, SYNC)
    end,
  },
  -- More records than a partition's first reservation has offsets.
  reservation = {
    before = function(c)
      local records = {}
      for i = 1, 70000 do records[i] = { value = "" } end
      return fill(c) and records
    end,
    function(c) return c.topic:append_batch(c.it, { partition = 0, sync = true }) end,
  },
  mirror = {
    before = fill,
    function(c)
      c.mirror = mirror(c)
      return c.mirror:wait()
    end,
  },
  mirror_grows = {
    before = function(c)
      c.mirror = mirror(c)
      return c.mirror:wait() and c.topic:alter { partitions = 5 }
    end,
    function(c)
      assert(c.topic:append("k", "v", { partition = 4, sync = true }))
      repeat assert(c.mirror:wait()) until c.mirror:stats().records == 1
    end,
  },
  job = {
    before = fill,
    function(c)
      local window
      local job = assert(c.store:job {
        group = "g", topics = { "t" }, exactly_once = true, checkpoint = false,
        init = function(_, store)
          window = assert(store:window("w", {
            size_ms = 1, grace_ms = 0, on_close = function() end,
          }))
        end,
        on_record = function(record) window:add("k", record, function() return 1 end) end,
      })
      return assert(job:wait()) and job:close()
    end,
  },
  -- Adding the group to retention.groups is one of the syncs that docs/host-reference.md lists.
  queue = {
    before = function(c) return fill(c) and c.topic:alter { retention_groups = "g" } end,
    use_queue,
  },
  queue_restart = {
    earlier = function(c) return fill(c) and open_queue(c) end,
    use_queue,
  },
  flush = { before = fill, function(c) return c.topic:flush() end },
  delete_records = { before = fill, function(c) return c.topic:delete_records(1, 0) end },
  put = { before = open_table, function(c) return c.it:put("k", "v", EXPIRING) end },
  incr = {
    before = open_table,
    function(c) return c.it:incr("n", 1, { init = 0, ttl = "1h", sync = true }) end,
  },
  expire = {
    before = function(c) return fill(c) and open_table(c) end,
    function(c) return c.it:expire("k", "1h", SYNC) end,
  },
  flush_messages = { before = flush_each, function(c) return c.it:put("k", "v", SYNC) end },
  transaction = { before = open_table, commit },
  transaction_ttl = { before = flush_each, function(c) return commit(c, { ttl = "1h" }) end },
  commit = {
    before = join, function(c) return c.it:poll { timeout_ms = 1 } and c.it:commit(nil, SYNC) end,
  },
  kv = { function(c)
    local users = assert(c.store:kv "users")
    return users:put("k", "v", EXPIRING) and users:get "k"
  end },
  restart = {
    earlier = function(c) return fill(c) and open_table(c) end,
    function(c) return c.topic:wait(0, nil, 0) and open_table(c):put("k", "2", SYNC) end,
  },
  snapshot = {
    is_work = true, before = fill,
    function(c) return c.store:table("t", SNAPSHOT):put("k", "2", SYNC) end,
  },
  -- Other calls meet the locks that the thread holds.
  crowd = { function(c)
    local offsets = {}
    for i = 1, 8 do
      c.loop.spawn(function()
        c.loop.sleep(i)
        c.topic:wait(100, 1, 0)
        offsets[i] = open_table(c):put(i, "v", i % 2 == 1 and EXPIRING or SYNC) or false
      end)
    end
    for i = 1, 8 do
      while offsets[i] == nil do c.loop.sleep(1) end
    end
    return open_table(c):count() == 8
  end },
}

local held = {}

-- The collector would close a store that nginx has left open, and so sync during another check.
local kept = {}

local function context(store)
  return { store = store, topic = assert(store:topic("t", { partitions = 4, retention_ms = -1 })) }
end

--- Leaves the stores that some calls expect.
function held.prepare(directory)
  for name, call in pairs(CALLS) do
    local store = call.earlier and assert(require("sediment").open(directory .. "/" .. name))
    assert(not store or call.earlier(context(store)) and store:close())
  end
end

--- Call before the host forks. These handles open their stores in the call that is checked.
function held.declare(directory, open)
  local topic = open(directory .. "/early-topic"):topic("t", { partitions = 4 })
  local store = open(directory .. "/early-kv")
  local users, visits = store:kv "users", store:kv "visits"
  CALLS.deferred_topic = { function() return topic:append("k", "v", SYNC) end }
  CALLS.deferred_kv = { function()
    assert(users:put("k", "v", SYNC))
    assert(store:transaction(function(tx) tx:put(visits, "k", tx:get(users, "k")) end, SYNC))
    return visits:get "k" == "v"
  end }
end

--- Calls `f` while a timer releases the syncs. Returns what went wrong, or nil.
function held.check(directory, loop, f, ...)
  local is_done, releases = false, 0
  assert(io.open(directory .. "/on", "w")):close()
  loop.spawn(function()
    while not is_done do
      if os.remove(directory .. "/held") then releases = releases + 1 end
      loop.sleep(3)
    end
  end)
  local ok, result, message = pcall(f, ...)
  is_done = os.remove(directory .. "/on")
  os.remove(directory .. "/held")
  if os.remove(directory .. "/blocked") then return "blocked the loop" end
  if not ok or not result and message or result == false then
    return tostring(message or result)
  end
  return releases == 0 and "made no sync" or nil
end

--- `loop` has `open`, `mirror`, `spawn` and `sleep`. Returns "ok", or a line for each failure.
function held.run(directory, loop)
  local failures = {}
  for name, call in pairs(CALLS) do
    if not (call.is_work and loop.rejects_work) then
      local c = context(assert(loop.open(directory .. "/" .. name)))
      c.loop, c.path, kept[#kept + 1] = loop, directory .. "/" .. name, c
      c.it = call.before and assert(call.before(c))
      local failure = held.check(directory, loop, call[1], c)
      failures[#failures + 1] = failure and name .. ": " .. failure
      assert(not c.mirror or c.mirror:close())
      assert(loop.rejects_work or c.store:close())
    end
  end
  return failures[1] and table.concat(failures, "\n") or "ok"
end

return held
