-- A process that is suspended while it holds one of a store's locks.
local disk = require "disk"
local support = require "support"

local suspended = {}

local function is_stopped(pid)
  return disk.read("/proc/" .. pid .. "/stat"):match "%) (%a)" == "T"
end

-- A free lock is a word of zeros (csrc/log/FORMAT.md).
local function is_locked(file, positions)
  local page = disk.read(file)
  for _, at in ipairs(positions) do
    if page:sub(at + 1, at + 8) ~= ("\0"):rep(8) then return true end
  end
  return false
end

local function catch(path, loop, is_caught)
  local pipe, pid = support.start(path, [[
    local store = assert(require("sediment").open(..., { background = false }))
    local topic, value = assert(store:topic "t"), ("x"):rep(2000)
    local function ready() print "ready" io.stdout:flush() end
  ]] .. loop)
  assert(pipe:read "*l" == "ready")
  local holder, is_killed = {}, false
  function holder.kill()
    if is_killed then return end
    is_killed = true
    disk.run("kill -KILL " .. pid)
    pipe:read "*a"
  end
  for _ = 1, 5000 do
    disk.run("kill -STOP " .. pid)
    repeat until is_stopped(pid)
    if is_caught() then return holder end
    disk.run("kill -CONT " .. pid)
  end
  holder.kill()
  error "the process never held the lock"
end

local TABLE_LOCKS, APPEND_LOCK = {}, { 40 }
for i = 0, 31 do TABLE_LOCKS[i + 1] = 2048 + 64 * i end

--- Holds the lock of topic t's shared table. It has written the key "hot".
function suspended.in_table(path)
  local loop = [[local state = assert(store:table("t", { shared = true }))
    assert(state:put("hot", "x")) ready()
    while true do state:put("hot", "x") end]]
  local page = path .. "/sediment.control"
  return catch(path, loop, function() return is_locked(page, TABLE_LOCKS) end)
end

--- Holds the append lock of partition t-0. It has written the key "hot".
function suspended.in_append(path)
  local loop = [[assert(topic:append("hot", value)) ready()
    while true do topic:append("hot", value) end]]
  local page = path .. "/t-0/sediment.control"
  return catch(path, loop, function() return is_locked(page, APPEND_LOCK) end)
end

--- Is replacing a segment of t-0, and has renamed the old one.
function suspended.in_swap(path)
  local loop = [[ready() while true do
    assert(topic:append("hot", value) and topic:roll() and topic:compact { force = true })
  end]]
  return catch(path, loop, function()
    return disk.exists(path .. "/t-0/sediment.swap")
      and not disk.exists(path .. "/t-0/00000000000000000000.log")
  end)
end

return suspended
