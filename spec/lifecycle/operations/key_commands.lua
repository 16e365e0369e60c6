-- `sediment put`, `delete`, `load` and `produce`, beside a shared table that is read without an
-- update.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local handles = require "lifecycle.handles"
local model = require "lifecycle.model"

local steps, remote = {}, {}

function remote.get_without_update(worker, step)
  return { value = handles.decode(handles.open(worker, step):get(step.key)) }
end

local function open_reader(world, step, topic)
  world:perform { op = "read", topic = topic.name, process = step.process, table = "shared" }
  return { topic = topic.name, process = step.process, table = "shared", key = step.key }
end

local function check_reader(world, reader, topic)
  local result = handles.call(world, reader, topic, "get_without_update")
  if result then model.check_key(topic, "a table after a command", reader.key, result.value) end
end

local function words_of(world, step, topic, value)
  if not step.loads then
    local command = value and "put" or "delete"
    return { command, "--store=store", topic.name, step.key, model.encode(value) }
  end
  local file = assert(io.open(world.directory .. "/row.csv", "w"))
  assert(file:write(('k,v\n%s,"%s"\n'):format(step.key, (model.encode(value):gsub('"', '""')))))
  assert(file:close())
  return {
    "load", "--store=store", topic.name, "row.csv", "--key=k", "--value=v", "--keep-missing",
    "--drop-fields",
  }
end

local function write(world, step, topic, value)
  local reader, old = open_reader(world, step, topic), model.values(topic)[step.key]
  local words = words_of(world, step, topic, value)
  local done, outcome, errors = world:command(words, true, step.crash)
  local clean = world:time "command" -- The command also runs overdue maintenance.
  if outcome == "failed" then
    local is_no_table = errors:find "retention" or errors:find "is a log of events"
    if not is_no_table then fault("sediment %s failed: %s", words[1], errors) end
    world:observe(nil, { clean = clean })
    return
  end
  local writer = { topic = topic.name, process = "command", table = "kv", key = step.key }
  local allow = handles.allow(world, writer, value)
  allow.clean, allow.others = clean, { clean = clean }
  world:observe(topic, allow)
  if done then
    model.promise(topic, step.key, value)
    return check_reader(world, reader, topic)
  end
  local left = model.values(topic)[step.key]
  if left ~= old and left ~= value then fault("a killed write of %s left %s", value, left) end
end

local function draw_step(r)
  return draw.keyed(r, { tombstone = r:chance(0.4) or nil, crash = draw.crash(r, 10) })
end

steps.write_by_command = {
  weight = 2, draw = draw_step,
  run = function(world, step, topic)
    write(world, step, topic, not step.tombstone and world:new_value() or nil)
  end,
}

steps.load_file = {
  weight = 1,
  draw = function(r) return draw.keyed(r, { crash = draw.crash(r, 10) }) end,
  run = function(world, step, topic)
    step = model.copy(step)
    step.loads = true
    write(world, step, topic, world:new_value())
  end,
}

steps.produce_beside_reader = {
  weight = 1,
  draw = function(r) return draw.keyed(r, { tombstone = r:chance(0.4) or nil }) end,
  run = function(world, step, topic)
    local reader = open_reader(world, step, topic)
    world:perform { op = "produce", topic = topic.name, key = step.key, tombstone = step.tombstone }
    check_reader(world, reader, topic)
  end,
}

return { steps = steps, remote = remote }
