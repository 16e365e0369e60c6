-- What a program does across calls: it renews and releases a lock, waits for replies from the log
-- end, and defines its topic again.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local function define_step(name)
  steps[name] = {
    weight = 1,
    draw = function(r) return { process = draw.process(r), count = r:int(1, 3) } end,
    run = function(world, step)
      local count = step.count or 1
      local found = world:call(step.process, name, { id = world:unique(), count = count }).count
      if found ~= count then fault("%s counts %s, not %s", name, found, count) end
    end,
  }
end

function remote.renew_lock(worker, request)
  local must, key, count = worker.must, "lock" .. request.id, 0
  local locks = must(worker.store():kv "locks")
  local offset = must(locks:add(key, "holder"))
  for _ = 1, request.count do
    offset = select(2, must(locks:expire(key, false, { if_offset = offset })))
    if offset == select(2, locks:entry(key)) then count = count + 1 end
  end
  must(locks:delete(key, { if_offset = offset }))
  must(locks:close())
  return { count = count }
end

function remote.read_replies(worker, request)
  local must, store, name = worker.must, worker.store(), "replies" .. request.id
  local topic = must(store:topic(name, { cleanup_policy = "delete", retention_ms = -1 }))
  must(topic:append("old", "v"))
  local consumer = must(store:consumer { topics = { name }, auto_offset_reset = "latest" })
  must(topic:alter { partitions = request.count })
  for p = 0, request.count - 1 do must(topic:append("new", "v", { partition = p })) end
  local count = #must(consumer:poll())
  must(consumer:close())
  must(store:delete_topic(name))
  return { count = count }
end

function remote.shorten_retention(worker, request)
  local must, store, name = worker.must, worker.store(), "shortened" .. request.id
  local lines = require "logged"(function()
    for days = request.count + 1, 1, -1 do
      local config = { cleanup_policy = "delete", retention_ms = days .. "d" }
      must(store:topic(name, config))
      must(store:topic(name, config))
    end
  end)
  must(store:delete_topic(name))
  return { count = #lines }
end

for name in pairs(remote) do define_step(name) end

return { steps = steps, remote = remote }
