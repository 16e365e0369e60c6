-- Deadlines, the sweep, and counters.
--
-- The processes' clocks differ by years, so a deadline that outlives its step lies decades ahead.
-- For the same reason key.expiry is on only within a step.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local handles = require "lifecycle.handles"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local DECADES = 30 * 365 * 24 * model.HOUR

local function set_expiry(world, topic, is_on)
  world:call(1, "alter", { name = topic.name, config = { key_expiry = is_on } })
end

local function draw_step(r)
  return draw.keyed(r, { table = handles.draw_writable(r), process = r:int(1, 2) })
end

local function is_usable(world, step, topic)
  if step.process == draw.SYSTEM_CLOCK then step.process = 1 end
  return not handles.justified(world, step, topic).raised
end

function remote.write_with_ttl(worker, step)
  local state, handle = handles.open(worker, step)
  local value = handles.encode(handle, step.value)
  -- The option overrides the header's deadline, which has long passed.
  local headers = step.headers and { { "sediment.expires", "5" } }
  local options = { ttl = step.ttl and ("%.0fms"):format(step.ttl) or false, headers = headers }
  -- The model notices if one of these writes anything.
  for _, misread in ipairs { { ttl = 60 }, { timestamp = 1700000000 } } do
    local has_returned, offset = pcall(state[step.method], state, step.key, value, misread)
    assert(not (has_returned and offset), "a number in an unknown unit was accepted")
  end
  worker.must(state[step.method](state, step.key, value, options))
end

-- Returns whether the key was written.
local function write(world, step, topic, method, ttl)
  local is_live = model.values(topic)[step.key] ~= nil and not step.has_expired
  step.method, step.ttl, step.value = method, ttl, world:new_value()
  local justified = { conflict = method == "add" and is_live }
  if not handles.call(world, step, topic, "write_with_ttl", justified) then return false end
  if justified.conflict then fault("add replaced a live key") end
  for _, r in ipairs(world:observe(topic, handles.allow(world, step, step.value))) do
    r.deadline = ttl and world.now + ttl
  end
  model.promise(topic, step.key, step.value)
  return true
end

steps.put_with_ttl = {
  weight = 3,
  draw = function(r)
    local step = draw_step(r)
    step.add, step.headers = r:chance(0.4) or nil, r:chance(0.3) or nil
    step.forever = r:chance(0.2) or nil
    return step
  end,
  run = function(world, step, topic)
    if not is_usable(world, step, topic) then return "skipped" end
    set_expiry(world, topic, false)
    local ttl = not step.forever and DECADES + world:unique() or nil
    write(world, step, topic, step.add and "add" or "put", ttl)
  end,
}

function remote.read_at(worker, request)
  local store = worker.must(require("sediment").open("store", {
    readonly = true, clock = function() return request.now end,
  }))
  local state, values = worker.must(store:table(request.topic, { [request.kind] = true })), {}
  for key, text in state:pairs() do values[key] = model.decode(text) end
  worker.must(store:close())
  return values
end

--- Reads the files that the history has left, just before and at a key's deadline.
steps.read_at_deadline = {
  weight = 3,
  draw = function(r)
    return { topic = draw.topic(r), key = draw.key(r), shared = r:chance(0.5) or nil }
  end,
  run = function(world, step, topic)
    local winners = model.winners(topic.records)
    local _, any = next(winners)
    local deadline = (winners[step.key] or any or {}).deadline or world.now + 2 * DECADES
    local kind = step.shared and "shared" or "snapshot"
    for now = deadline - 1, deadline do
      local expected = model.values(topic)
      for key, r in pairs(winners) do
        if r.deadline and r.deadline <= now then expected[key] = nil end
      end
      local request = { topic = topic.name, now = now, kind = kind }
      model.check(topic, "a table at a deadline", world:call(1, "read_at", request), expected)
    end
  end,
}

local function sweep(world, step, topic)
  local allow = handles.allow(world, step, nil)
  allow.clean, topic.unobserved = world.now, true
  set_expiry(world, topic, true)
  if not world:call(step.process, "maintain", nil, nil, step.killed) then
    world:call(step.process, "maintain")
  end
  set_expiry(world, topic, false)
  model.revoke(topic, step.key)
  allow.overwritten = step.key
  world:observe(nil, allow)
  for _, partition in pairs(model.latest(topic.records)) do
    local last = partition[step.key]
    if last and last.value then fault("maintenance has left the expired %s", last.label) end
  end
  model.promise(topic, step.key, nil)
end

--- Lets a key expire, and then has it swept or added again.
steps.expire_key = {
  weight = 3,
  draw = function(r)
    local step = draw_step(r)
    step.again, step.killed = r:chance(0.3) or nil, draw.crash(r, 4)
    return step
  end,
  run = function(world, step, topic)
    if not is_usable(world, step, topic) or topic.tiered then return "skipped" end
    set_expiry(world, topic, false)
    if not write(world, step, topic, "put", 1) then return end
    world.now, step.has_expired = world.now + 1, true
    local entry = handles.call(world, step, topic, "entry")
    if entry and entry.value then fault("a table returns the expired value %s", entry.value) end
    if step.again and write(world, step, topic, "add", DECADES) then return end
    sweep(world, step, topic)
  end,
}

function remote.incr(worker, step)
  local store = worker.store()
  local topic = worker.must(store:topic("counters", { cleanup_policy = "compact" }))
  if step.grow then worker.must(topic:alter { partitions = topic:partitions() + 1 }) end
  local name = "counters " .. tostring(step.shared)
  local options = { shared = step.shared, snapshot = not step.shared }
  worker.tables[name] = worker.tables[name]
    or { state = worker.must(store:table("counters", options)) }
  return (worker.must(worker.tables[name].state:incr(step.key, 1, { init = 0 })))
end

--- Counters have a topic of their own, since the values of the others must be unique.
steps.incr = {
  weight = 3,
  draw = function(r)
    return draw.keyed(r, {
      shared = r:chance(0.5) or nil, grow = r:chance(0.15) or nil, crash = draw.crash(r, 8),
    })
  end,
  run = function(world, step)
    world.stored.counters = world.stored.counters or {}
    local counter = world.stored.counters[step.key] or { least = 0, most = 0 }
    world.stored.counters[step.key], counter.most = counter, counter.most + 1
    local sum = world:call(step.process, "incr", step, nil, step.crash)
    if not sum then return end
    if sum <= counter.least or sum > counter.most then
      fault("incr returned %s, not %s to %s", sum, counter.least + 1, counter.most)
    end
    counter.least, counter.most = sum, sum
  end,
}

return { steps = steps, remote = remote }
