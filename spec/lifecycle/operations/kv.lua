-- store:kv on the topics that all other steps change. Its handles stay open, and are never updated.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local handles = require "lifecycle.handles"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local function open(worker, step)
  local store = worker.store(step.readonly == true)
  worker.kvs = worker.kvs or setmetatable({}, { __mode = "k" })
  local open_tables = worker.kvs[store] or {}
  worker.kvs[store] = open_tables
  open_tables[step.topic] = open_tables[step.topic] or worker.must(store:kv(step.topic))
  return open_tables[step.topic]
end

function remote.kv_read(worker, step)
  local kv, values = open(worker, step), {}
  if step.by_range then
    for key, value in kv:range() do values[key] = model.decode(value) end
  else
    for _, key in ipairs(draw.KEYS) do values[key] = model.decode(kv:get(key)) end
  end
  return values
end

function remote.kv_write(worker, step)
  local kv = open(worker, step)
  return worker.must(worker.store():transaction(function(tx)
    if not step.value then return tx:delete(kv, step.key) end
    tx:put(kv, step.key, model.encode(step.value))
  end))
end

function remote.kv_can_lose(worker, step)
  local config = worker.must(worker.topic(step.topic):config())
  return config["cleanup.policy"] ~= "compact" or config["policy.script"] ~= ""
end

local function read(world, step, topic, process)
  local values, code = world:call(process, "kv_read", step, { policy = true })
  if values then model.check(topic, "store:kv", values) end
  if code == "policy" and not world:call(process, "kv_can_lose", step) then
    fault "store:kv has rejected a compacted topic"
  end
  return values
end

steps.kv = {
  weight = 6,
  draw = function(r)
    return {
      topic = draw.topic(r), process = r:int(1, 2), key = draw.key(r),
      readonly = r:chance(0.2) or nil, by_range = r:chance(0.5) or nil,
      write = r:pick { "put", "delete", false } or nil,
    }
  end,
  run = function(world, step, topic)
    if not read(world, step, topic, step.process) or step.readonly or not step.write then return end
    step.table, step.value = "kv", step.write == "put" and world:new_value() or nil
    world:call(step.process, "kv_write", step)
    world:observe(topic, handles.allow(world, step, step.value))
    model.promise(topic, step.key, step.value)
    read(world, step, topic, 3 - step.process)
  end,
}

return { steps = steps, remote = remote }
