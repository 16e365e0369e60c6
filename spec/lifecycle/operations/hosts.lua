-- Coroutines write at once under a scheduler, and the store may be closed while they wait. A write
-- succeeds or returns `closed`, and appends keep the order of their calls.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local handles = require "lifecycle.handles"
local model = require "lifecycle.model"
local new_loop = require "lifecycle.loop"

local steps, remote = {}, {}

local SYNC = { sync = true }

-- The letters of `step.appends`. Each appends one event.
local APPENDS = {
  a = function(events, value) return events:append("k", value) end,
  s = function(events, value) return events:append("k", value, SYNC) end,
  e = function(events, value) return events:append("k", value, { sync = true, ttl = "1000d" }) end,
  b = function(events, value)
    return events:append_batch({ { key = "k", value = value } }, SYNC)
  end,
}

-- Returns the calls, each with the value that it writes.
local function calls_of(worker, step, store, events)
  local state = worker.must(store:table(step.topic, { shared = step.shared }))
  local calls = {
    { "wait", function() return events:wait(2 ^ 50) end },
    { step.put, function() return state:put(step.key, model.encode(step.put), SYNC) end },
    { step.transacted, function()
      return store:transaction(function(tx)
        tx:put(state, step.other, model.encode(step.transacted))
        tx:append(events, "k", step.transacted)
      end, { sync = step.sync })
    end },
  }
  for i, value in ipairs(step.events) do
    local append = APPENDS[step.appends:sub(i, i)]
    calls[#calls + 1] = { value, function() return append(events, value) end }
  end
  return calls
end

--- Returns each call's outcome, true or a code, and the new events.
function remote.write_at_once(worker, step)
  local scheduler, turn = new_loop()
  local store = worker.open(false, scheduler)
  if step.recreate then store:delete_topic "scheduled" end
  local events = worker.must(store:topic("scheduled", { retention_ms = -1 }))
  local from, calls = events:latest(), calls_of(worker, step, store, events)
  local result, left, turns = { outcomes = {}, events = {} }, #calls, 0
  for _, call in ipairs(calls) do
    scheduler.spawn(function()
      local done, _, code = call[2]()
      result.outcomes[call[1]], left = done and true or code, left - 1
    end)
  end
  repeat turns = turns + 1 until not turn() or left == 1 or turns == step.close_after
  worker.must(store:close())
  repeat until not turn()
  for _, _, value in worker.topic("scheduled"):records { from = from } do
    result.events[#result.events + 1] = value
  end
  return result
end

local function check_outcomes(world, step, result)
  local outcomes, appended, has_event = result.outcomes, {}, false
  if outcomes.wait ~= "closed" then fault("a wait ended with %s", outcomes.wait) end
  for _, value in ipairs { step.put, step.transacted } do
    local is_closed = step.close_after and outcomes[value] == "closed"
    if is_closed then world:count("events", "writes ended by a close") end
    if outcomes[value] ~= true and not is_closed then
      fault("a write ended with %s", outcomes[value])
    end
  end
  for _, value in ipairs(step.events) do
    if outcomes[value] ~= true then fault("an append ended with %s", outcomes[value]) end
  end
  for _, value in ipairs(result.events) do
    if value == step.transacted then has_event = true else appended[#appended + 1] = value end
  end
  local got, wanted = table.concat(appended, " "), table.concat(step.events, " ")
  if got ~= wanted then fault("appends are out of order: %s, not %s", got, wanted) end
  if has_event ~= (outcomes[step.transacted] == true) then
    fault("a transaction's event contradicts its result, %s", outcomes[step.transacted])
  end
  return has_event
end

steps.write_at_once = {
  weight = 5,
  draw = function(r)
    local appends = ""
    for _ = 1, r:int(0, 5) do appends = appends .. r:pick { "a", "a", "s", "e", "b" } end
    return draw.keyed(r, {
      appends = appends ~= "" and appends or nil, -- A script cannot have an empty argument.
      shared = r:chance(0.5) or nil, sync = r:chance(0.5) or nil,
      recreate = r:chance(0.4) or nil, close_after = r:chance(0.6) and r:int(1, 4) or nil,
      crash = draw.crash(r, 13),
    })
  end,
  run = function(world, step, topic)
    step.table, step.other = "scheduled", step.key == "k1" and "k2" or "k1"
    step.put, step.transacted, step.events = world:new_value(), world:new_value(), {}
    for i = 1, #(step.appends or "") do step.events[i] = world:new_value() end
    local result = world:call(step.process, "write_at_once", step, nil, step.crash)
    local other = model.copy(step)
    other.key = step.other
    local put = handles.allow(world, step, step.put)
    local transacted, is_committed = handles.allow(world, other, step.transacted), false
    local function append(r) return put.append(r) or transacted.append(r) end
    for _, r in ipairs(world:observe(topic, { now = put.now, append = append })) do
      is_committed = is_committed or r.value == step.transacted
    end
    if is_committed then model.promise(topic, step.other, step.transacted) end
    if not result then return end
    if check_outcomes(world, step, result) ~= is_committed then
      fault "a transaction is partly there"
    end
    if result.outcomes[step.put] == true then model.promise(topic, step.key, step.put) end
  end,
}

return { steps = steps, remote = remote }
