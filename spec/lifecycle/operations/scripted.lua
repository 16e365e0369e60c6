-- What policy scripts must not delete, and what must stay deleted. The step has stores of its own,
-- because a default script would reach the topics of all other steps.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local DAY, COMPACT = 86400000, { cleanup_policy = "compact" }
local DROP = 'return { segment = function() return "delete" end }'
local GUESTS = 'return { key = function(k) if k.key == "guest" then return "delete" end end }'

-- Returns how many records the mirror has sent in all.
local function mirror(worker, store, path)
  local records
  worker.using(path .. ".source", false, function(source)
    local options = { source = source, target = store, topic = "copy" }
    local running = worker.must(require("sediment").mirror(options))
    worker.must(running:wait(60000))
    worker.must(running:close())
    records = running:stats().records
  end)
  return records
end

function remote.fill_scripted(worker, path)
  local must = worker.must
  worker.using(path .. ".source", false, function(source)
    local topic = must(source:topic("copy", COMPACT))
    must(topic:append("ana", "1"))
    must(topic:append("guest", "1"))
    must(source:policy("guests", GUESTS))
    must(topic:alter { policy_script = "guests" })
  end)
  worker.using(path, false, function(store)
    must(store:policy("guests", GUESTS))
    must(must(store:kv "users"):put("ana", "1"))
    mirror(worker, store, path)
  end)
end

function remote.set_default_script(worker, path)
  worker.using(path, false, function(store)
    worker.must(store:policy("drop", DROP))
    worker.must(store:set_defaults { policy_script = "drop" })
  end)
end

function remote.clean_scripted(worker, request)
  local must, found = worker.must, {}
  worker.using(request.path, false, function(store)
    local copy, now = must(store:topic "copy"), require("sediment").now()
    for day = 0, request.days do
      must(copy:roll())
      must(copy:compact { now = now + 2 * day * DAY, force = true })
    end
    for _, name in ipairs { "users", "__sediment_mirrors" } do
      local topic = must(store:topic(name))
      must(topic:roll())
      topic:retain()
      if topic:earliest(0) > 0 then found.lost = name end
    end
    found.sent = mirror(worker, store, request.path)
  end)
  return found
end

steps.scripted = {
  weight = 1,
  draw = function(r)
    return { process = draw.process(r), second = draw.process(r), days = r:int(0, 2) }
  end,
  run = function(world, step)
    local path = "scripted" .. world:unique()
    world:call(step.process, "fill_scripted", path)
    world:call(step.second, "set_default_script", path)
    local found = world:call(step.process, "clean_scripted", { path = path, days = step.days or 0 })
    if found.lost then fault("a default script has deleted segments of %s", found.lost) end
    if found.sent ~= 2 then fault("a restarted mirror has sent %d records, not 2", found.sent) end
  end,
}

return { steps = steps, remote = remote }
