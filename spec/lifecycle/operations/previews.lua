-- A script whose keys do not fit the dedupe buffer, and the dry run of its maintenance. It has a
-- topic of its own, on which the crashes, clock steps and restores of all other steps act too.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local KEYS = 30
local LAST_TWO = 'return { key = function() return "keep", 2 end }'

local function versions_in(topic)
  local counts, total = {}, 0
  for _, key in topic:records() do counts[key], total = (counts[key] or 0) + 1, total + 1 end
  return counts, total
end

local function announced_by(store)
  for _, row in ipairs((require("sediment.admin.forecast.maintenance").plan(store))) do
    if row.topic == "sliced" then return row.script_records end
  end
  return 0
end

function remote.clean_in_slices(worker, step)
  local must = worker.must
  local store = must(require("sediment").open("store", {
    background = false, clock = worker.now and function() return worker.now end,
    options = { log_cleaner_dedupe_buffer_size = 1000 },
  }))
  must(store:policy("sliced", LAST_TWO))
  local topic = must(store:topic("sliced", {
    cleanup_policy = "compact", policy_script = "sliced", min_cleanable_dirty_ratio = 0,
  }))
  for i = 1, KEYS * (step.rounds or 2) do must(topic:append("k" .. i % KEYS, "v")) end
  must(topic:roll())
  local _, before = versions_in(topic)
  local announced = announced_by(store)
  must(topic:compact())
  local counts, after = versions_in(topic)
  must(store:close())
  return { counts = counts, announced = announced, removed = before - after }
end

steps.slices = {
  weight = 1,
  draw = function(r)
    return { process = draw.process(r), rounds = r:int(2, 4), crash = draw.crash(r, 4) }
  end,
  run = function(world, step)
    local result = world:call(step.process, "clean_in_slices", step, nil, step.crash)
      or world:call(step.process, "clean_in_slices", step)
    if result.announced ~= result.removed then
      fault("the dry run announced %d records, and %d were removed", result.announced,
        result.removed)
    end
    for key = 0, KEYS - 1 do
      local count = result.counts["k" .. key] or 0
      if count ~= 2 then fault("the script kept %d records of k%d instead of 2", count, key) end
    end
  end,
}

return { steps = steps, remote = remote }
