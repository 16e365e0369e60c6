-- `sediment get` and `dump --prefix` on a topic that has a shared table, which may lag the log.
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps = {}

-- The output does not show whether the command used the table, so this leaves a marker file.
local OBSERVE = [[
  local lookup = require "sediment.command.keys.lookup"
  for name, f in pairs(lookup) do
    lookup[name] = function(...)
      local result, second = f(...)
      if result ~= nil then io.open("used-table", "w"):close() end
      return result, second
    end
  end]]

local function command(world, topic, name, argument, justified)
  os.remove(world:path "used-table")
  local process = world:start {
    "-e", OBSERVE, world:executable(), name, topic.name, argument, "--store", "store",
  }
  process.request = "sediment " .. name
  local text, _, errors = world:finish_command(process, justified)
  local source = disk.exists(world:path "used-table") and "a table" or "a scan"
  world:count("events", ("%s answered by %s"):format(name, source))
  return text, errors
end

local function draw_step(r)
  return draw.keyed(r, {
    update = r:chance(0.6) or nil, lag = r:pick { "value", "tombstone", false } or nil,
  })
end

--- Without `update` and `lag`, the command finds the file as the history has left it.
local function prepare(world, step, kind)
  local topic, process = step.topic, step.process
  if step.update then
    world:perform { op = "read", topic = topic, process = process, table = kind }
  end
  if step.lag then
    local tombstone = step.lag == "tombstone" or nil
    world:perform {
      op = "append", topic = topic, process = process, key = step.key, tombstone = tombstone,
    }
  end
end

local function check_reason(topic, key, errors)
  local count = 0
  for _, partition in pairs(model.latest(topic.records)) do
    count = count + (partition[key] and 1 or 0)
  end
  -- In several partitions, all of the key's tombstones may have stopped counting.
  local expected = ({ [0] = "has no key", "was deleted" })[count]
  if expected and not errors:find(expected, 1, true) then
    fault("sediment get does not report '%s': %s", expected, errors)
  end
end

steps.get_from_table = {
  weight = 2, draw = draw_step,
  run = function(world, step, topic)
    prepare(world, step, "shared")
    local text, errors = command(world, topic, "get", step.key, not model.values(topic)[step.key])
    model.check_key(topic, "sediment get", step.key, model.decode(text))
    if not text then check_reason(topic, step.key, errors) end
  end,
}

steps.dump_prefix = {
  weight = 2,
  draw = function(r)
    local step = draw_step(r)
    step.prefix = r:pick { "k", "k", step.key, "j" }
    return step
  end,
  run = function(world, step, topic)
    prepare(world, step, "ordered")
    local prefix, values, expected, last = step.prefix or "k", {}, {}, ""
    for line in command(world, topic, "dump", "--prefix=" .. prefix):gmatch "[^\n]+" do
      local key, text = line:match "^(.-)\t(.*)$"
      if key <= last then fault("sediment dump --prefix prints %s after %s", key, last) end
      values[key], last = model.decode(text), key
    end
    for key, value in pairs(model.values(topic)) do
      if key:sub(1, #prefix) == prefix then expected[key] = value end
    end
    model.check(topic, "sediment dump --prefix", values, expected)
  end,
}

return { steps = steps }
