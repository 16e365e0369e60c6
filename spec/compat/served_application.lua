-- What live_upgrade_spec.lua runs in nginx.
-- luacheck: read globals ngx
local dict = require "resty.sediment.dict"
local sediment = require "resty.sediment"

local application = {}

local store, events, users, members, counters, quotas, first_ms

local function start_queue()
  local done = assert(store:topic("done", {}))
  local queue = assert(store:queue("events", { group = "tasks", backoff_ms = 200 }))
  assert(queue:work(function(task)
    local id = task.records[1].value
    -- Retries and running tasks pass from one release to the other.
    if id % 50 == 0 and task.attempt == 1 then return assert(queue:retry(task)) end
    if id % 10 == 0 then ngx.sleep(0.01) end
    return store:transaction(function(tx)
      tx:append(done, id, "")
      tx:ack(task)
    end)
  end, { concurrency = 8 }))
end

local function start_job()
  assert(store:topic("windows", {}))
  local window
  local function count(sum) return (sum or 0) + 1 end
  assert(store:job {
    group = "windows", topics = { "events" }, exactly_once = true, checkpoint = false,
    init = function(_, own)
      local output = assert(own:topic "windows")
      window = assert(own:window("open-windows", {
        size_ms = 100, grace_ms = 500,
        on_close = function(_, sum, start)
          assert(output:append(("%d"):format(start - first_ms), ("%d"):format(sum)))
        end,
      }))
    end,
    on_record = function(record) window:add("all", record, count) end,
  })
end

local function start_declared_job()
  assert(store:job {
    group = "tally", topics = { "events" }, tables = { tally = {} },
    on_record = function(_, db) assert(db.tally:incr("requests", 1, { init = 0 })) end,
  })
end

function application.start(directory, ms)
  store, first_ms = assert(sediment.open(directory .. "store")), ms
  events = assert(store:topic("events", { segment_bytes = 100000 }))
  users, counters = assert(store:kv("users", { format = "json" })), assert(store:kv "counters")
  quotas = assert(dict.new(store, "quotas"))
  assert(assert(dict.new(store, "worker-" .. ngx.worker.pid())):incr("starts", 1, 0))
  start_queue()
  start_job()
  start_declared_job()
  members = assert(store:kv("members", { format = "json" }))
  assert(store:job(package.searchpath("served_views", package.path)))
  local target = assert(sediment.open(directory .. "target"))
  assert(sediment.mirror { source = store, target = target, topic = "events" })
end

-- Request n is dated n ms after the first, so each window must count 100.
function application.serve()
  local id = ngx.var.args
  assert(events:append(id, id, { timestamp = first_ms + id - 1, sync = id % 100 == 0 }))
  assert(users:put(id, { name = "user " .. id }))
  local member = tostring(id % 500) -- Rows move between the teams, and some are deleted.
  if id % 11 == 0 then
    assert(members:delete(member))
  else
    assert(members:put(member, { user = id, team = "team " .. id % 7 }))
  end
  local count = assert(counters:incr("requests", 1, { init = 0 }))
  local quota = assert(quotas:incr("requests", 1, 0, 3600))
  ngx.say(id, " ", count, " ", quota, " ", sediment._VERSION)
end

return application
