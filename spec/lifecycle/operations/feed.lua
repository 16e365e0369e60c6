-- Copies of shared tables that on_change and a watcher keep, and reboots after a clean shutdown.
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local kept = require "lifecycle.kept"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local BOOT_ID_AT = 16 -- in the root control page

local function open(worker, step)
  local handle = { called = {}, polled = {}, topic_id = step.topic_id }
  handle.state = worker.must(worker.store(step.readonly):table(step.topic, {
    shared = true, on_change = function(key, text) handle.called[key] = model.decode(text) end,
  }))
  handle.watcher = handle.state:watch()
  for key, text in handle.state:pairs() do handle.polled[key] = model.decode(text) end
  return handle
end

--- With `polls`, the watcher stops after that many changes, and nothing is returned.
function remote.feed(worker, step)
  local handle = kept(worker, "feed", step, open)
  for _ = 1, step.polls or math.huge do
    local key, text, code = handle.watcher:poll(0)
    if not key and text then worker.must(nil, text, code) end
    if not key then return { on_change = handle.called, watcher = handle.polled } end
    handle.polled[key] = model.decode(text)
  end
  return {}
end

steps.feed = {
  weight = 6,
  draw = function(r)
    return {
      topic = draw.topic(r), process = r:int(1, 2), readonly = r:chance(0.4) or nil,
      polls = r:chance(0.3) and r:int(1, 2) or nil,
    }
  end,
  run = function(world, step, topic)
    local request = model.copy(step)
    request.topic_id = topic.id
    for name, copy in pairs(world:call(step.process, "feed", request)) do
      model.check(topic, "the copy by " .. name, copy)
    end
  end,
}

local function heartbeats(worker, step)
  local store, name = worker.store(), "heartbeats " .. tostring(step.shared)
  -- With key.expiry, the background thread of a process with a later clock could delete the key.
  worker.must(store:topic("heartbeats", { cleanup_policy = "compact", key_expiry = false }))
  worker.tables[name] = worker.tables[name]
    or { state = worker.must(store:table("heartbeats", { shared = step.shared })) }
  return worker.tables[name]
end

function remote.first_heartbeat(worker, step)
  local handle = heartbeats(worker, step)
  worker.must(handle.state:put("node", "first", { ttl = "2ms" }))
  handle.watcher = handle.state:watch()
end

function remote.next_heartbeat(worker, step)
  worker.must(heartbeats(worker, step).state:put("node", "next"))
end

function remote.heartbeat_events(worker, step)
  local watcher, events = heartbeats(worker, step).watcher, {}
  for _, value in function() return watcher:poll(0) end do
    events[#events + 1] = value or "expired"
  end
  watcher:close()
  return table.concat(events, " ")
end

--- A key is written again just before or at its deadline, by the watcher's process or another.
steps.heartbeat = {
  weight = 1,
  draw = function(r)
    return { shared = r:chance(0.6) or nil, process = r:int(1, 2), ms = r:int(1, 2) }
  end,
  run = function(world, step)
    if step.process == draw.SYSTEM_CLOCK then return "skipped" end
    world:call(1, "first_heartbeat", step)
    world.now = world.now + step.ms
    world:call(step.process, "next_heartbeat", step)
    local events = world:call(1, "heartbeat_events", step)
    if events ~= (step.ms == 2 and "expired next" or "next") then
      fault("a watcher reports '%s' for a write after %s of 2 ms", events, step.ms)
    end
  end,
}

function remote.reopen(worker, step)
  local state = worker.must(worker.store(step.readonly):table(step.topic, { shared = true }))
  local values = {}
  for key, text in state:pairs() do values[key] = model.decode(text) end
  local origin = state:stats().origin
  worker.must(state:close())
  return { values = values, origin = origin }
end

-- All processes have closed the store, so only the root page tells which boot that was.
steps.reboot = {
  weight = 1,
  draw = function(r) return { topic = draw.topic(r), readonly = r:chance(0.3) or nil } end,
  run = function(world, step, topic)
    world:call(1, "reopen", { topic = step.topic })
    for id = 2, draw.SYSTEM_CLOCK do world:perform { op = "close", process = id } end
    world:call(1, "reopen", { topic = step.topic })
    world:perform { op = "close", all = true }
    if not disk.exists(world:path "store/.kafka_cleanshutdown") then return "skipped" end
    local page = assert(io.open(world:path "store/sediment.control", "r+b"))
    assert(page:seek("set", BOOT_ID_AT) and page:write "an earlier boot." and page:close())
    local result = world:call(1, "reopen", step)
    model.check(topic, "a table after a reboot", result.values)
    if result.origin ~= "shared" then fault("a cleanly closed table was rebuilt after a reboot") end
  end,
}

return { steps = steps, remote = remote }
