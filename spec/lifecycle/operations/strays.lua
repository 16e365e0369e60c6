-- A transaction counts the records that other coroutines poll while it is suspended, as under a
-- scheduler. However its first run ends, the count equals the group's offset.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

function remote.count_strays(worker, step)
  local store, must, pollers = worker.store(), worker.must, step.pollers or 2
  local topic = must(store:topic("errands", { cleanup_policy = "delete", retention_ms = -1 }))
  local counts = must(store:topic("errand_counts", { cleanup_policy = "compact" }))
  for _ = 1, 2 * pollers do must(topic:append("k", "v", { sync = true })) end
  -- A new group each time, since maintenance may expire the offsets of an idle one.
  local group, state = "strays" .. step.id, must(store:table "errand_counts")
  local consumer = must(store:consumer { group = group, topics = { "errands" } })
  local ending = step.ending
  local function interfere() must(counts:append(group, 0)) end
  local function count(tx)
    tx:put(state, group, tonumber(tx:get(state, group) or 0) + coroutine.yield(true))
    local this = ending
    ending = nil
    if this == "abort" then tx:abort() end
    if this == "conflict" then coroutine.wrap(interfere)() end
    tx:commit_offsets(consumer)
  end
  local resume = coroutine.wrap(function()
    repeat
      local done, message, code = store:transaction(count)
      must(done or code == "aborted", message, code)
    until done
  end)
  local polled = 0
  local function poll() polled = polled + #must(consumer:poll { max = 1, timeout_ms = 0 }) end
  while resume(polled) do
    polled = 0
    for _ = 1, pollers do coroutine.wrap(poll)() end
  end
  local result = {
    count = tonumber(state:get(group)), offset = must(store:group(group)).offsets.errands[0].offset,
  }
  must(consumer:close())
  must(state:close())
  return result
end

steps.stray_polls = {
  weight = 2,
  draw = function(r)
    return {
      pollers = r:int(1, 3), ending = r:pick { "commit", "abort", "conflict" },
      process = draw.process(r), crash = draw.crash(r, 11),
    }
  end,
  run = function(world, step)
    step.id = world:unique()
    local result = world:call(step.process, "count_strays", step, nil, step.crash)
    if result and (result.count ~= result.offset or result.count ~= (step.pollers or 2)) then
      fault("a transaction counts %s records and commits offset %s", result.count, result.offset)
    end
  end,
}

return { steps = steps, remote = remote }
