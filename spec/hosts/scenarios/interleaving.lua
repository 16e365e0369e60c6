-- Calls that are in flight while a store is closed or written to.
-- Each scenario is called with a store, a topic and its name.
local host = require "scenarios.host"
local sediment = require "sediment"

local equal = host.equal
local eventually = host.eventually
local loop = host.loop
local open = host.open
local start = host.start

local scenarios = {}

-- A write that the close interrupts on a cluster succeeds, or says that it may have.
function scenarios.close_during_requests(_, _, name)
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

function scenarios.close_store(_, _, name)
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

function scenarios.close_during_work(_, topic, name)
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

function scenarios.first_appends_keep_order(_, topic)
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

function scenarios.closed_during_sync(store)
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
      local before = c.topic:latest(0)
      local done, message, code = begin(function() return write(c) end, function()
        is_closed = assert(c.store:close())
      end)
      eventually(function() return is_closed end)
      local has_not_begun = kind == "transaction" and is_first_use
      assert(done or code == "closed" and (has_not_begun or kind == "async"),
        ("%s: %s"):format(own, tostring(message)))
      equal(before + ((done or kind == "async") and 1 or 0), store:topic(own):latest(0))
    end
  end
end

-- A write returns its offset if its record is in the log, and never raises.
function scenarios.closed_during_table_writes(store)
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
function scenarios.no_write_overtakes(store)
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

function scenarios.arguments_are_read_at_the_call(store, topic)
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

return scenarios
