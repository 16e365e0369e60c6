-- Each case in which a mirror stops, in stores of its own. The stop must leave the target as it is.
-- The step then undoes the cause, or accepts it in a run that may be killed.
local Connector = require "changelog.connector"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local SOURCE, OTHER, TARGET = "stops-source", "stops-other", "stops-target"

function remote.put_stop_keys(worker, request)
  worker.using(request.path, false, function(store)
    local topic = worker.must(store:topic("t", { cleanup_policy = "compact" }))
    for _, key in ipairs(request.keys) do worker.must(topic:append(key, "v")) end
  end)
end

function remote.send_stop_events(worker, request)
  worker.using(SOURCE, false, function(store)
    if request.recreates then worker.must(store:delete_topic "t") end
    local topic = worker.must(store:topic("t", { retention_ms = -1 }))
    local connector = Connector.new(topic)
    if request.snapshot then connector:snapshot(request.snapshot) end
    if request.insert then connector:put("c", request.insert, "n") end
    if request.loses then worker.must(topic:delete_records(topic:latest(0))) end
  end)
end

local function put(world, path, ...)
  world:call("observer", "put_stop_keys", { path = path, keys = { ... } })
end

local function send(world, request) world:call("observer", "send_stop_events", request) end

local function copy(source, option) return { "copy", option, source, "t", TARGET } end

local ROWS = "--changelog=debezium"

-- `cause` returns the command that must stop, and `undo` one that must succeed. The texts are the
-- target's keys, and its number of records.
local CASES = {
  store = {
    before = "1 2 in 2", undone = "1 2 3 in 3", accepted = "4 in 5",
    cause = function(world)
      put(world, SOURCE, "1", "2")
      world:command(copy(SOURCE, "--source-id=a"))
      put(world, OTHER, "4")
      return copy(OTHER, "--source-id=a")
    end,
    undo = function(world)
      put(world, SOURCE, "3")
      return copy(SOURCE, "--source-id=a")
    end,
  },
  source_id = {
    before = "1 in 1", undone = "1 2 in 2", accepted = "1 2 in 3",
    cause = function(world)
      put(world, SOURCE, "1")
      world:command(copy(SOURCE, "--source-id=a"))
      put(world, SOURCE, "2")
      return copy(SOURCE, "--source-id=b")
    end,
    undo = function() return copy(SOURCE, "--source-id=a") end,
  },
  events = {
    before = "1 in 1", undone = "2 in 3", accepted = "1 in 1",
    cause = function(world)
      send(world, { insert = 1 })
      world:command(copy(SOURCE, ROWS))
      send(world, { insert = 2, loses = true })
      return copy(SOURCE, ROWS)
    end,
    undo = function(world)
      send(world, { recreates = true, snapshot = { 2 } })
      return copy(SOURCE, ROWS)
    end,
  },
  snapshot = {
    before = "1 in 1", undone = "2 in 4", accepted = "1 2 in 2",
    cause = function(world)
      send(world, { insert = 1 })
      world:command(copy(SOURCE, ROWS))
      send(world, { recreates = true, insert = 2 })
      return copy(SOURCE, ROWS)
    end,
    undo = function(world)
      send(world, { snapshot = { 2 } })
      return copy(SOURCE, ROWS)
    end,
  },
}
local NAMES = { "store", "source_id", "events", "snapshot" }

local function expect(world, step, outcome)
  local log, keys = world:read_store(TARGET).t, {}
  for key in pairs(log.values) do table.insert(keys, key) end
  table.sort(keys)
  local found = ("%s in %d"):format(table.concat(keys, " "), #log.records)
  local wanted = CASES[step.case][outcome]
  if found ~= wanted then fault("a mirror's target has %s, not %s", found, wanted) end
end

steps.mirror_stop = {
  weight = 1,
  draw = function(r)
    local case = NAMES[r:int(1, #NAMES)]
    return { case = case, accepts = r:chance(0.5) or nil, crash = draw.crash(r, 13) }
  end,
  run = function(world, step)
    for _, path in ipairs { SOURCE, OTHER, TARGET } do world:remove(path) end
    local case = CASES[step.case]
    local arguments = case.cause(world)
    local _, _, message = world:command(arguments, true)
    local code = message and message:match "%-%-accept (%x+)"
    if not code then fault("a mirror has not stopped in the case %s", step.case) end
    expect(world, step, "before")
    if not step.accepts then
      world:command(case.undo(world))
      return expect(world, step, "undone")
    end
    table.insert(arguments, "--accept=" .. code)
    if not world:command(arguments, false, step.crash) then world:command(arguments) end
    table.remove(arguments)
    world:command(arguments)
    expect(world, step, "accepted")
  end,
}

return { steps = steps, remote = remote }
