-- Fills the empty file system at DIRECTORY under a work queue. A call either succeeds or changes
-- nothing, and once there is space, each record ends exactly once.
--     queue.lua DIRECTORY
local disk = require "disk"
local sediment = require "sediment"

local root = arg[1]
local COUNT, HELD, FAILURES, PADDING = 600, 200, 5, ("v"):rep(10000)

require("sediment.scheduler").blocking.host.log = function() end

-- The queue would otherwise continue on the reserve.
local function fill()
  disk.write(root .. "/s/sediment.reserve", "")
  for _, size in ipairs { "256k", "4k" } do
    local dd = "sync -f '%s'; dd if=/dev/zero bs=%s >> '%s/filler' 2> /dev/null"
    disk.run(dd:format(root, size, root))
  end
end

local now = os.time() * 1000
local store = assert(sediment.open(root .. "/s", {
  background = false, clock = function() return now end,
}))
local topic = assert(store:topic("t", {}))
for i = 1, COUNT do assert(topic:append(i, PADDING)) end
local queue = assert(store:queue("t", { group = "g" }))
local held, ended = {}, {}
for i = 1, HELD do held[i] = assert(queue:take()) end

local function counts()
  local stats = assert(queue:stats())
  return ("%d %d %d %d"):format(stats.backlog, stats.leased, stats.waiting, stats.dead_letters)
end

local function ack(task)
  local done, message, code = queue:ack(task)
  for _, record in ipairs(done and task.records or {}) do
    assert(not ended[record.key], record.key .. " has ended twice")
    ended[record.key] = true
  end
  return done, message, code
end

-- A task whose call has failed is still held, so a later call must not find it fenced.
local function with_held(f)
  local done, message, code = f(assert(held[#held], "the disk does not become full"))
  if done then held[#held] = nil end
  return done, message, code
end

local calls = {
  take = function()
    local task, message, code = queue:take()
    held[#held + 1] = task
    return task, message or "the disk does not become full", code
  end,
  retry = function()
    return with_held(function(task) return queue:retry(task, { delay = "1h" }) end)
  end,
  ack = function() return with_held(ack) end,
  run = function() return queue:run { state = "dead" } end,
}

-- Running these letters writes all their values in one transaction.
for _ = 1, 100 do assert(queue:reject(assert(queue:take()))) end

-- An ack is so small that it may always fit into the last block of a file.
fill()
local backlog = counts()
assert(select(3, queue:cancel { key = COUNT }) == "disk_full" and counts() == backlog)
for _, name in ipairs { "take", "retry", "run", "ack" } do
  local failures, successes = 0, 0
  local function has_work()
    if name == "run" then return successes == 0 end
    return name ~= "ack" or held[1]
  end
  while failures < FAILURES and has_work() do
    local before = counts()
    local done, message, code = calls[name]()
    assert(done or code == "disk_full", message)
    assert((counts() ~= before) == (done ~= nil), name .. " disagrees with its result")
    if done then successes = successes + 1 else failures = failures + 1 end
    if done and successes % 40 == 0 then fill() end -- Btrfs finds more space after a while.
  end
end

assert(os.remove(root .. "/filler"))
disk.run(("sync -f '%s'"):format(root))
for _, task in ipairs(held) do assert(ack(task)) end
assert(calls.run())
now = now + 3600000
while true do
  local task, message = queue:take { max = 10 }
  if not task then assert(not message, message) break end
  assert(ack(task))
end
for i = 1, COUNT do assert(ended[tostring(i)], i .. " is lost") end
assert(counts() == "0 0 0 0" and queue:close() and store:close())
print "nothing is lost"
