-- Reading and writing through state tables of every kind.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local handles = require "lifecycle.handles"
local model = require "lifecycle.model"

local steps, remote = {}, {}

remote.close_table = handles.close

local function collect(...)
  local values = {}
  for key, value in ... do
    assert(not values[key], "the iterator returned a key twice")
    values[key] = handles.decode(value)
  end
  return values
end

-- Pages of two keys in both directions, and the floor and ceiling of every key.
local function add_ordered_views(state, views)
  for name, reverse in pairs { range = false, reverse_range = true } do
    local values, last, count = {}, nil, 2
    while count == 2 do
      count = 0
      for key, value in state:range { after = last, reverse = reverse, limit = 2 } do
        assert(not last or (key ~= last and (key < last) == reverse), "a range is out of order")
        values[key], last, count = handles.decode(value), key, count + 1
      end
    end
    views[name] = values
  end
  for _, method in ipairs { "floor", "ceiling" } do
    views[method] = {}
    for _, key in ipairs(draw.KEYS) do
      local found, value = state[method](state, key)
      if found then views[method][found] = handles.decode(value) end
    end
  end
end

--- Returns the table's contents as each of its methods shows them.
function remote.read(worker, step)
  local state, handle = handles.open(worker, step)
  worker.must(state:update())
  local views = { pairs = collect(state:pairs()), get = {}, entry = {}, on_change = handle.changes }
  views.lookup = handle.changes and collect(state:lookup("all", true))
  views.tags = handle.changes and collect(state:lookup("tags", "any"))
  for _, key in ipairs(draw.KEYS) do
    views.get[key] = handles.decode(state:get(key))
    views.entry[key] = handles.decode(state:entry(key))
  end
  if handle.ordered then add_ordered_views(state, views) end
  return { views = views, count = state:count() }
end

local function draw_table(r, kind)
  return { topic = draw.topic(r), process = draw.process(r), table = kind }
end

steps.read = {
  weight = 8, always = true,
  draw = function(r)
    local step = draw_table(r, handles.draw(r))
    step.crash = r:chance(0.3) and draw.crash(r, 9) or nil
    return step
  end,
  run = function(world, step, topic)
    local result = handles.call(world, step, topic, "read")
    if not result then return end
    model.check(topic, "an open table", result.views.pairs)
    for method, values in pairs(result.views) do
      if model.describe(values) ~= model.describe(result.views.pairs) then
        fault("%s returns %s, unlike pairs", method, model.describe(values))
      end
    end
    local count = 0
    for _ in pairs(result.views.pairs) do count = count + 1 end
    if count ~= result.count then fault("a table of %s keys counts %s", count, result.count) end
  end,
}

steps.close_table = {
  weight = 3,
  draw = function(r) return draw_table(r, handles.draw(r)) end,
  run = handles.forget,
}

function remote.write(worker, step)
  local state, handle = handles.open(worker, step)
  if step.value then
    worker.must(state:put(step.key, handles.encode(handle, step.value)))
  else
    worker.must(state:delete(step.key))
  end
  return { value = handles.decode(state:get(step.key)) }
end

local function write(world, step, topic)
  local old = model.values(topic)[step.key]
  local result, code, message = handles.call(world, step, topic, "write")
  local may_append = result or code == "killed" or (message or ""):find "appended"
  world:observe(topic, may_append and handles.allow(world, step, step.value))
  if result then
    model.promise(topic, step.key, step.value)
    model.check_key(topic, "the writing table", step.key, result.value)
    return
  end
  local value = model.values(topic)[step.key]
  if value ~= old and value ~= step.value then
    fault("an interrupted write of %s over %s left %s", step.value, old, value)
  end
end

local function draw_write(r)
  local step = draw_table(r, handles.draw_writable(r))
  step.key, step.crash = draw.key(r), r:chance(0.3) and draw.crash(r, 9) or nil
  return step
end

steps.put = {
  weight = 5, draw = draw_write,
  run = function(world, step, topic)
    step.value = world:new_value()
    write(world, step, topic)
  end,
}

steps.delete = { weight = 4, draw = draw_write, run = write }

--- Deletes every key at the first step of a loop, and returns the keys that the loop still visits.
function remote.delete_in_loop(worker, step)
  local state, handle = handles.open(worker, step)
  worker.must(state:update())
  local visited = {}
  for key in handle.ordered and state:range() or state:pairs() do
    visited[#visited + 1] = key
    if #visited == 1 then
      -- Large values make a shared table move to a new file under the iterator.
      for _ = 1, step.churn and 12 or 0 do
        worker.must(state:put(key, handles.encode(handle, "v0" .. ("x"):rep(100000))))
      end
      for _, each in ipairs(draw.KEYS) do worker.must(state:delete(each)) end
    end
  end
  return visited
end

steps.delete_in_loop = {
  weight = 1,
  draw = function(r)
    local step = draw_table(r, handles.draw_writable(r))
    step.churn = r:chance(0.3) or nil
    return step
  end,
  run = function(world, step, topic)
    if handles.justified(world, step, topic).raised then return "skipped" end
    step.churn = step.churn and not topic.segment_bytes
    local visited = handles.call(world, step, topic, "delete_in_loop")
    if not visited or not visited[1] then return end
    if visited[2] then fault("pairs returned %s after the same table deleted it", visited[2]) end
    local function append(r) return not r.value or step.churn and r.value == "v0" end
    world:observe(topic, { append = append, now = world:time(step.process) })
    for _, key in ipairs(draw.KEYS) do model.promise(topic, key, nil) end
  end,
}

function remote.read_past(worker, step)
  local state = worker.must(worker.store():table(step.topic, { at = { time = step.time } }))
  local values = collect(state:pairs())
  worker.must(state:close())
  return values
end

steps.read_past = {
  weight = 1,
  draw = function(r)
    return { topic = draw.topic(r), process = draw.process(r), back = r:int(0, 5) }
  end,
  run = function(world, step, topic)
    local chosen, past, expected = topic.records[#topic.records - (step.back or 0)], {}, {}
    if not chosen or topic.unobserved then return "skipped" end
    step.time = chosen.timestamp
    -- From the present time on, a table has lost what retention has deleted.
    local is_future = step.time >= world:time()
    if is_future and step.time < world:time() + 60000 then return "skipped" end
    for _, list in ipairs { topic.records, not is_future and topic.removed or nil } do
      for _, r in ipairs(list) do
        past[#past + 1] = r.timestamp <= step.time and model.copy(r) or nil
      end
    end
    -- A tombstone that has left the log no longer hides the values of other partitions.
    for _, r in ipairs(past) do r.revoked = not r.value and r.cause ~= nil end
    for key, r in pairs(model.winners(past)) do expected[key] = r.value end
    local justified = { offset_out_of_range = #topic.removed > 0 }
    local values = world:call(step.process, "read_past", step, justified)
    if values then model.check(topic, "a past state", values, expected) end
  end,
}

return { steps = steps, remote = remote }
