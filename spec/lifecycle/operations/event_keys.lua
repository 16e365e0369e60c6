-- An event topic loses a key to its policy script or to `erase`, perhaps with a crash, while
-- another process has a table of it.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local NAME = "orders"
local SCRIPT = [[return { key = function(k)
  if k:value() == "closed" then return "delete" end
  return "keep", 2
end }]]

function remote.write_orders(worker, step)
  local must, store = worker.must, worker.store()
  must(store:policy(NAME, SCRIPT))
  local config = { cleanup_policy = "delete", retention_ms = -1, policy_script = NAME }
  local topic = must(store:topic(NAME, config))
  for _, value in ipairs { "placed", "paid", step.erases and "sent" or "closed" } do
    must(topic:append(step.key, value))
    must(topic:append("kept", value == "placed" and value or step.key))
  end
  must(topic:flush())
  must(must(store:table(NAME, { shared = step.shared, snapshot = not step.shared or nil })):close())
end

function remote.remove_order(worker, step)
  local topic = worker.must(worker.store():topic(NAME))
  if step.erases then worker.must(topic:erase(step.key)) end
  worker.must(topic:compact())
  return true
end

-- Returns how many records the key has, the values of the other key, and the key's row.
function remote.read_order(worker, step)
  local must, store = worker.must, worker.store()
  local count, kept = 0, {}
  for _, key, value in must(store:topic(NAME)):records() do
    if key == step.key then count = count + 1 end
    if key == "kept" then table.insert(kept, value) end
  end
  local rows = must(store:table(NAME, { shared = step.shared, snapshot = not step.shared or nil }))
  local row = rows:get(step.key)
  must(rows:close())
  return ("%d %s %s"):format(count, table.concat(kept, " "), tostring(row))
end

steps.event_keys = {
  weight = 1,
  draw = function(r)
    return {
      process = draw.process(r), second = draw.process(r), erases = r:chance(0.5) or nil,
      shared = r:chance(0.5) or nil, crash = draw.crash(r, 10),
    }
  end,
  run = function(world, step)
    local key = "order" .. world:unique()
    local order = { key = key, erases = step.erases, shared = step.shared or false }
    world:call(step.second or 1, "write_orders", order)
    if not world:call(step.process, "remove_order", order, nil, step.crash) then
      world:call(step.process, "remove_order", order)
    end
    local found = world:call(step.second or 1, "read_order", order)
    if found ~= ("0 %s %s nil"):format(key, key) then fault("a removed order left %s", found) end
  end,
}

return { steps = steps, remote = remote }
