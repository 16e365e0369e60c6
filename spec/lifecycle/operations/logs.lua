-- Reading the log: the observer's scan after each step, and the command's `get` and `dump`.
local fault = require "lifecycle.fault"
local draw = require "lifecycle.draw"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local function read_topic(worker, store, name)
  local topic = worker.must(store:topic(name))
  local log = { records = {}, starts = {}, floors = {}, values = {} }
  log.partitions = worker.must(topic:partitions())
  local as_text = { partition = "all", format = "string" }
  for offset, key, text, timestamp, _, p in topic:records(as_text) do
    log.records[#log.records + 1] = {
      partition = p, offset = offset, key = key, value = model.decode(text), timestamp = timestamp,
      malformed = text and not text:find "}$" or nil,
    }
  end
  for p, stats in pairs(worker.must(topic:stats()).partitions) do
    log.starts[p], log.floors[p] = stats.log_start_offset, stats.purge_floor
  end
  local state = worker.must(store:table(name, { format = "string" }))
  local is_readable, err = pcall(state.count, state)
  log.is_refilling = not is_readable and tostring(err):find "has not caught up" ~= nil or nil
  if not log.is_refilling then
    for key, text in state:pairs() do log.values[key] = model.decode(text) end
  end
  worker.must(state:close())
  return log
end

function remote.observe(worker, request)
  return worker.using(request.path, true, function(store)
    local logs = {}
    for _, name in ipairs(worker.must(store:topics())) do
      if not name:find "^__" then logs[name] = read_topic(worker, store, name) end
    end
    return logs
  end)
end

steps.get = {
  weight = 1,
  draw = function(r) return { topic = draw.topic(r), key = draw.key(r) } end,
  run = function(world, step, topic)
    local expected = model.values(topic)[step.key]
    local text = world:command({ "get", topic.name, step.key, "--store", "store" }, not expected)
    model.check_key(topic, "sediment get", step.key, model.decode(text))
  end,
}

steps.dump = {
  weight = 2,
  draw = function(r) return { topic = draw.topic(r) } end,
  run = function(world, _, topic)
    local values = {}
    for line in world:command({ "dump", topic.name, "--store", "store" }):gmatch "[^\n]+" do
      local key, text = line:match "^(.-)\t(.*)$"
      if values[key] then fault("sediment dump prints %s twice", key) end
      values[key] = model.decode(text)
    end
    model.check(topic, "sediment dump", values)
  end,
}

steps.verify = {
  weight = 1,
  draw = function() return {} end,
  run = function(world) world:command { "verify", "--store", "store" } end,
}

return { steps = steps, remote = remote }
