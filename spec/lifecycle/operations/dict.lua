-- resty.sediment.dict in several processes. The observer skips its topic, so the model is here.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local TOPIC, MOST_PARTITIONS = "__dict", 4

local function open(worker)
  local store = worker.store()
  if not (worker.dict and worker.dict.store == store) then
    worker.dict = worker.must(require("resty.sediment.dict").new(store, TOPIC))
  end
  return worker.dict
end

function remote.dict_write(worker, step)
  local d, seconds = open(worker), step.hours * 3600
  local result, problem
  if step.method == "incr" then
    result, problem = d:incr(step.key, step.number, 0, seconds)
  elseif step.method == "expire" then
    result, problem = d:expire(step.key, seconds)
  else
    result, problem = d[step.method](d, step.key, step.number, seconds)
  end
  return problem or tonumber(result) and ("%d"):format(result) or "done"
end

function remote.dict_read(worker)
  local d, values = open(worker), {}
  for _, key in ipairs(worker.must(d:get_keys(0))) do
    values[key] = ("%d"):format(worker.must(d:get(key)))
  end
  return values
end

function remote.dict_clean(worker, step)
  open(worker)
  local topic = worker.topic(TOPIC)
  local count = math.min(topic:partitions() + (step.partitions or 0), MOST_PARTITIONS)
  worker.must(topic:alter { partitions = count })
  worker.must(topic:roll "all")
  worker.must(topic:compact { force = true })
end

local function is_live(world, entry) return entry and (entry.expires or math.huge) > world.now end

local function shown(world, entry)
  return is_live(world, entry) and ("%d"):format(entry.number) or nil
end

-- A key may be gone early if some clock has been past its expiry.
local function check(world, process)
  local entries, values = world.stored.dict, world:call(process, "dict_read")
  local latest = math.max(world.latest, world.system_time())
  for _, key in ipairs(draw.KEYS) do
    local entry = entries[key]
    if is_live(world, entry) and not values[key] and (entry.expires or math.huge) <= latest then
      entries[key] = nil
    elseif values[key] ~= shown(world, entry) then
      fault("a dict has a wrong value: %s=%s, not %s", key, values[key], shown(world, entry))
    end
  end
end

-- The background thread on the system's clock must not delete a key in the middle of a step.
local function stop_early_expiry(world)
  local earliest = world.now + 2 * model.HOUR
  for _, entry in pairs(world.stored.dict) do
    if is_live(world, entry) then earliest = math.min(earliest, entry.expires or math.huge) end
  end
  if earliest > world.system_time() + model.HOUR / 2 then return end
  world:perform { op = "close", process = draw.SYSTEM_CLOCK }
end

-- Returns the result of the step, and the key's entry afterward.
local function predict(world, step, stored)
  local old, method = is_live(world, stored) and stored, step.method
  local expires = step.hours > 0 and world.now + step.hours * model.HOUR or nil
  if method == "add" and old then return "exists", stored end
  if (method == "replace" or method == "expire") and not old then return "not found", stored end
  if method == "delete" then return "done", not old and stored or nil end
  if method == "expire" then return "done", { number = old.number, expires = expires } end
  if method ~= "incr" then return "done", { number = step.number, expires = expires } end
  local new = { number = step.number, expires = expires }
  if old then new = { number = old.number + step.number, expires = old.expires } end
  return shown(world, new), new
end

steps.dict = {
  weight = 4,
  draw = function(r)
    return {
      process = r:int(1, 2), key = draw.key(r), crash = draw.crash(r, 8),
      method = r:pick { "set", "add", "replace", "delete", "incr", "incr", "expire" },
      hours = r:pick { 2, 30, 500, false } or nil, clean = r:chance(0.3) or nil,
      partitions = r:sometimes("dict partitions", 0.3, 1),
    }
  end,
  run = function(world, step)
    step.method, step.hours, step.number = step.method or "set", step.hours or 0, world:unique()
    world.stored.dict = world.stored.dict or {}
    local entries, other = world.stored.dict, 3 - step.process
    stop_early_expiry(world)
    if step.clean then world:call(other, "dict_clean", step) end
    check(world, step.process)
    local expected, after = predict(world, step, entries[step.key])
    local result = world:call(step.process, "dict_write", step, nil, step.crash)
    if result and result ~= expected then
      fault("a dict returned a wrong result: %s, not %s", result, expected)
    elseif not result then -- The killed write may have happened. Repeating a set settles that.
      local found = world:call(other, "dict_read")[step.key]
      if found ~= shown(world, after) then check(world, other) end
      step.method = "set"
      world:call(other, "dict_write", step)
      after = select(2, predict(world, step))
    end
    entries[step.key] = after
    check(world, other)
  end,
}

return { steps = steps, remote = remote }
