-- Fills the empty file system at DIRECTORY with a backlog, and works it off.
--     backlog.lua WORKER VALUE_BYTES OPTIONS DIRECTORY
-- WORKER is work, batches, retries, by_hand, tables, checkpoint or windows. OPTIONS are among:
--     one_segment  retention frees nothing before the end
--     partitions   the topic has four
--     new          the worker has never run before
--     competitor   an append takes any free space after each record
--     spare        half of the space stays free, and other appends must keep working
local disk = require "disk"
local sediment = require "sediment"

local worker, size, options, root = arg[1], tonumber(arg[2]), arg[3], arg[4]
local function has(option) return options:find(option, 1, true) ~= nil end
local BACKLOG_KIB, ROUNDS, KEYS = 6000, 40, 50
local VALUE, RESULT = ("v"):rep(size), ("r"):rep(math.min(size, 2000))

require("sediment.scheduler").blocking.host.log = function() end

local now = os.time() * 1000
local store, topic, other
local function open_store()
  return assert(sediment.open(root .. "/s", {
    background = false, clock = function() return now end,
  }))
end

local function open()
  store = open_store()
  topic = assert(store:topic("t", {
    retention_ms = 0, retention_groups = "g", partitions = has "partitions" and 4 or 1,
    segment_bytes = has "one_segment" and "1GiB" or "1MiB",
  }))
  other = assert(store:topic("other", {}))
end

local seen = 0
local function disturb()
  seen, now = seen + 1, now + 1
  if has "competitor" then other:append(nil, RESULT) end
  if has "spare" and seen % 200 == 0 then assert(other:append_batch { { value = RESULT } }) end
end

local ended, count = {}, 0
local function finish(task)
  for _, record in ipairs(task.records) do
    assert(not ended[record.key], "a record has ended twice")
    ended[record.key], count = true, count + 1
    disturb()
  end
end

local function with_queue(f)
  local queue = assert(store:queue("t", { group = "g", attempts = 3 }))
  local done, message, code = f(queue)
  assert(done or code == "disk_full", message)
  assert(queue:close())
end

local function work(max, f)
  with_queue(function(queue)
    return queue:work(function(task) return f(task, queue) end, { max = max, timeout_ms = 0 })
  end)
end

local function job(checkpoint, init, on_record)
  -- An exactly-once job must not write through the store that runs it.
  local second_store = open_store()
  other = assert(second_store:topic "other")
  local running = assert(store:job {
    group = "g", topics = { "t" }, exactly_once = true, checkpoint = checkpoint, init = init,
    on_record = function(record)
      on_record(record, tonumber(record.key) % KEYS)
      disturb()
    end,
  })
  local done, message, code = running:wait(5000)
  assert(done or code == "disk_full" or code == "timeout", message)
  running:close()
  assert(second_store:close())
  local sums = assert(store:kv "sums")
  count = 0
  for key = 0, KEYS - 1 do count = count + (tonumber(sums:get(key)) or 0) end
end

local function job_with_tables(checkpoint)
  local sums, last
  job(checkpoint, function(_, own)
    sums, last = assert(own:kv "sums"), assert(own:kv "last")
  end, function(_, key) assert(sums:incr(key, 1, { init = 0 }) and last:put(key, RESULT)) end)
end

local workers = {
  work = function() work(1, finish) end,
  batches = function() work(1000, finish) end,
  tables = function() job_with_tables(false) end,
  checkpoint = function() job_with_tables(true) end,
}

function workers.retries()
  work(1, function(task, queue)
    local n = tonumber(task.records[1].key)
    if n % 3 == 0 and task.attempt == 1 then return false end
    if n % 100 == 0 and not queue:reject(task) then return false end
    finish(task)
  end)
end

function workers.by_hand()
  with_queue(function(queue)
    while true do
      local task, message, code = queue:take { max = 3 }
      if not task then return not message, message, code end
      assert(store:transaction(function(tx) tx:ack(task) end))
      finish(task)
    end
  end)
end

function workers.windows()
  local sums, window
  job(false, function(_, own)
    sums = assert(own:kv "sums")
    local settings = { size_ms = 100, grace_ms = 100, on_close = function() end }
    window = assert(own:window("open", settings))
  end, function(record, key)
    assert(sums:incr(key, 1, { init = 0 }))
    window:add(key, record, function() return RESULT end)
  end)
end

open()
if not has "new" then workers[worker]() end
local free = "$(df -k --output=avail . | tail -n 1)"
local ballast = "cd '%s' && sync -f . && fallocate -l $((%s - %d))K ballast"
assert(disk.run(ballast:format(root, free, BACKLOG_KIB)) == 0)
if has "spare" then disk.write(root .. "/spare", ("s"):rep(3000000)) end
local backlog = 0
while topic:append(backlog, VALUE) do backlog, now = backlog + 1, now + 1 end
os.remove(root .. "/spare")
assert(store:close())

for _ = 1, ROUNDS do
  open()
  workers[worker]()
  now = now + 60000
  assert(store:maintain() and store:close())
  if count == backlog then break end
end
assert(count == backlog, ("%d of %d records are done"):format(count, backlog))
open()
assert(store:maintain())
for _ = 1, has "competitor" and 0 or 20 do assert(other:append(nil, ("o"):rep(100000))) end
assert(store:close())
print "the backlog is done"
