-- Conditional writes: two writers that race, and read-modify-write with an offset read earlier.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local handles = require "lifecycle.handles"
local model = require "lifecycle.model"

local steps, remote = {}, {}

function remote.entry(worker, step)
  local state = handles.open(worker, step)
  worker.must(state:update())
  local value, offset = state:entry(step.key)
  local record = state:record(step.key)
  return { value = handles.decode(value), offset = offset or false,
    partition = record and record.partition }
end

--- Edits a decoded value in place, as programs do.
function remote.put_if(worker, step)
  local state, handle = handles.open(worker, step)
  -- The table is not updated first, so it may still hold a malformed value that was replaced.
  local decoded, value = pcall(state.get, state, step.key)
  if decoded and type(value) == "table" then
    value.id = step.value
  else
    value = handles.encode(handle, step.value)
  end
  worker.must(state:put(step.key, value, { if_offset = step.offset, if_partition = step.holder }))
end

--- Names a record's value as seen through one handle.
local function sighting(step, value) return handles.name(step) .. " " .. tostring(value) end

local function read_entry(world, step, topic)
  local entry = handles.call(world, step, topic, "entry")
  if not entry then return nil end
  model.check_key(topic, "an open table", step.key, entry.value)
  topic.returned = topic.returned or {}
  topic.returned[sighting(step, entry.value)] = entry.offset
  return entry
end

local function draw_step(r)
  return draw.keyed(r, { table = handles.draw_writable(r) })
end

--- Whether the key has had this offset in two partitions, so that no handle can tell them apart.
local function is_repeated(topic, key, offset)
  local count = 0
  for _, list in ipairs { topic.records, topic.removed } do
    for _, r in ipairs(list) do
      if r.key == key and r.offset == offset then count = count + 1 end
    end
  end
  return count > 1
end

--- Whether a removed record may have been the key's, for a handle that has not read the entry.
local function may_be_repeated(topic, key, offset)
  local has_passed = {}
  for _, r in ipairs(topic.records) do
    if offset and r.key == key and r.offset > offset then has_passed[r.partition] = true end
  end
  for _, r in ipairs(topic.records) do
    if r.offset == offset then has_passed[r.partition] = nil end
  end
  return next(has_passed) ~= nil
end

--- An offset without its partition means the record for which the handle has returned it: from
--- `entry`, or from a write once the log has lost the other record.
local function means_current(world, step, topic, entry, current)
  if step.holder then return false end
  if topic.returned[sighting(step, current)] == step.offset then return true end
  local is_written = false
  for _, r in ipairs(topic.records) do
    if r.value == entry.value then return false end
    is_written = is_written or r.value == current and r.offset == step.offset
  end
  return is_written and (world.writers or {})[current] == handles.name(step)
end

steps.race = {
  weight = 3,
  draw = function(r)
    local step = draw_step(r)
    step.rival, step.together = handles.draw_writable(r), r:chance(0.5) or nil
    return step
  end,
  run = function(world, step, topic)
    local rival = { topic = step.topic, key = step.key, table = step.rival or "memory" }
    rival.process = step.process == 1 and 2 or 1
    local writers, winners = { step, rival }, {}
    for _, writer in ipairs(writers) do
      if handles.justified(world, writer, topic).raised then return "skipped" end
      local entry = read_entry(world, writer, topic)
      if not entry then return end
      writer.offset, writer.value = entry.offset, world:new_value()
    end
    for _, writer in ipairs(step.together and writers or {}) do
      world:send(writer.process, "put_if", writer)
    end
    for _, writer in ipairs(writers) do
      if not step.together then world:send(writer.process, "put_if", writer) end
      winners[#winners + 1] = world:receive(writer.process, { conflict = true }) and writer or nil
    end
    if #winners == 0 and is_repeated(topic, step.key, step.offset) then return end
    if #winners ~= 1 then fault("%s of two writers won one if_offset", #winners) end
    world:observe(topic, handles.allow(world, winners[1], winners[1].value))
    model.promise(topic, step.key, winners[1].value)
  end,
}

--- Uses the entry that the previous `put_if` of this key read, as a client with an old ETag does.
steps.put_if = {
  weight = 4,
  draw = function(r)
    local step = draw_step(r)
    step.exact = r:chance(0.5) or nil
    return step
  end,
  run = function(world, step, topic)
    if handles.justified(world, step, topic).raised then return "skipped" end
    topic.entries = topic.entries or {}
    local entry = topic.entries[step.key] or read_entry(world, step, topic)
    if not entry then return end
    local current = model.values(topic)[step.key]
    local is_current = entry.value == current
    step.offset, step.value = entry.offset, world:new_value()
    step.holder = step.exact and entry.partition or nil
    local is_ambiguous = not step.holder and (is_repeated(topic, step.key, entry.offset)
      or topic.entries[step.key] and may_be_repeated(topic, step.key, entry.offset))
    -- A repeated write has left the same value in another record, which may decide the key now.
    local winner = model.winners(topic.records)[step.key]
    local has_moved = entry.offset and winner
      and (winner.offset ~= entry.offset or step.holder and winner.partition ~= step.holder)
    local may_conflict = not is_current or is_ambiguous or has_moved or false
    if handles.call(world, step, topic, "put_if", { conflict = may_conflict }) then
      if not (is_current or means_current(world, step, topic, entry, current)) then
        fault("if_offset of %s replaced %s", entry.value, current)
      end
      world:observe(topic, handles.allow(world, step, step.value))
      model.promise(topic, step.key, step.value)
    end
    topic.entries[step.key] = read_entry(world, step, topic)
  end,
}

return { steps = steps, remote = remote }
