-- Disturbs the background work of services.lua, and ends each history with a healing phase. That
-- work has topics of its own, so the maintenance, clock steps and restores of all other steps act
-- on it too.
local Services = require "lifecycle.services"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"
local script = require "lifecycle.script"

local steps, remote = {}, {}

local HOST, SUCCESSOR, ROUNDS, ROUND_TURNS = 6, 7, 200, 40
local WEEK_MS = 7 * 24 * model.HOUR

function remote.add_events(worker, request)
  local store = worker.store()
  local events = worker.must(store:topic("events", Services.LOG))
  local settings = worker.must(store:kv "settings")
  if request.roll then worker.must(events:roll() and worker.topic("settings"):roll()) end
  for _, event in ipairs(request.events) do
    worker.must(events:append(event.key, event.value))
    if event.deletes then worker.must(settings:delete(event.key))
    else worker.must(settings:put(event.key, event.value)) end
  end
  worker.must(settings:close())
  local greeter = store:group "greeter"
  return { is_held = greeter ~= nil and greeter.offsets.settings ~= nil }
end

function remote.serve(worker, request)
  worker.services = worker.services or Services.start(worker, request.skew_ms)
  local services = worker.services
  services:run(request.before or 0)
  if request.disturbance then
    local restore, renew = Services.DISTURBANCES[request.disturbance](services)
    local ok, raised = pcall(services.run, services, request.turns, renew)
    restore()
    if not ok then error(raised, 0) end
  end
  return services:report()
end

function remote.stop_serving(worker) worker.services:close(worker.must) end

--- The model has the `events` in their order and the `settings`. `deleted_ms` is the time of the
--- oldest deletion that the greeter may not have read. `runs` counts the starts of the host.
local function model_of(world)
  world.stored.unattended = world.stored.unattended or { events = {}, settings = {}, runs = 0 }
  return world.stored.unattended
end

local function add_events(world, step)
  local known, added = model_of(world), {}
  for i = 1, step.count or 1 do
    local key = draw.KEYS[world:unique() % 3 + 1]
    added[i] = { key = key, value = world:new_value(), deletes = i == 1 and step.deletes }
    known.events[#known.events + 1] = added[i]
    known.settings[key] = not added[i].deletes and added[i].value or nil
    if added[i].deletes then known.deleted_ms = known.deleted_ms or world.now end
  end
  local result = world:call(1, "add_events", { events = added, roll = step.roll })
  if step.deletes and not result.is_held then known.has_unheld_deletion = true end
end

local function begin_serving(world, id, request)
  local known = model_of(world)
  if not world.workers[id] then known.runs = known.runs + 1 end
  request.skew_ms = world.outside.skew_ms or 0
  world:send(id, "serve", request)
end

local function finish_serving(world, id)
  local report = world:receive(id)
  world.outside.skew_ms = math.max(report.skew_ms, world.outside.skew_ms or 0)
  if report.log[1] and not world.is_disturbed then
    fault("a history without a disturbance has a warning: %s", report.log[1])
  end
  if report.dead > 0 then fault "a healthy record has become a dead letter" end
  return report
end

local function serve(world, request)
  begin_serving(world, HOST, request)
  return finish_serving(world, HOST)
end

local function values_of(events)
  local list = {}
  for i, event in ipairs(events) do list[i] = event.value end
  return list
end

local function sorted(list)
  local copy = model.copy(list)
  table.sort(copy)
  return table.concat(copy, " ")
end

local function distinct(list)
  local seen, result = {}, {}
  for _, item in ipairs(list) do
    result[#result + 1], seen[item] = not seen[item] and item or nil, true
  end
  return result
end

-- A restore takes back events, but not their export.
local function among(wanted, list)
  local is_wanted, result = {}, {}
  for _, item in ipairs(wanted) do is_wanted[item] = true end
  for _, item in ipairs(list) do result[#result + 1] = is_wanted[item] and item or nil end
  return result
end

local function live(values)
  local result = {}
  for key, value in pairs(values) do result[key] = value ~= "gone" and value or nil end
  return model.describe(result)
end

local function counts_of(events)
  local counts = {}
  for _, event in ipairs(events) do counts[event.key] = (counts[event.key] or 0) + 1 end
  return counts
end

-- A job that did not run for a week may have missed a deletion. So may one that was disturbed for
-- an hour before its first commit, since nothing holds the tombstone then.
local function has_lasting_cause(world, name, stats)
  local known = model_of(world)
  local held_ms = known.has_unheld_deletion and model.HOUR or WEEK_MS
  return name == "greeter" and stats.code == "resync" and known.deleted_ms
    and math.max(world.latest, world:time()) - known.deleted_ms > held_ms
end

--- Returns the name of some work that has not caught up, what it has, and what it should have.
local function first_behind(world, report)
  local known = model_of(world)
  local values, settings = values_of(known.events), model.describe(known.settings)
  -- Only a restart may repeat a mail, reset the mailer's state, or hide a change from on_change.
  local is_restarted = known.runs > 1
  local mails = is_restarted and distinct(report.mails) or report.mails
  local shipped = is_restarted and distinct(report.shipped) or report.shipped
  local exported = table.concat(among(values, distinct(report.exported)), " ")
  local results = {
    exporter = report.states.exporter and { exported, table.concat(values, " ") },
    counter = { model.describe(report.counts), model.describe(counts_of(known.events)) },
    mailer = { table.concat(mails, " "), table.concat(values, " ") },
    greeter = { live(report.greeted), settings },
    shipper = report.states.shipper and { table.concat(shipped, " "), table.concat(values, " ") },
    queue = { sorted(report.handled), sorted(values) },
    mirror = { table.concat(report.mirrored, " "), table.concat(values, " ") },
    table = { model.describe(report.memory) .. model.describe(report.shared), settings:rep(2) },
    on_change = not is_restarted and { live(report.seen), settings } or nil,
  }
  for _, name in ipairs(script.sorted_keys(results)) do
    local stats, got, wanted = report.states[name] or {}, results[name][1], results[name][2]
    if stats.state == "failed" and not has_lasting_cause(world, name, stats) then
      fault("the " .. name .. " has stopped for no lasting cause: %s", stats.error)
    end
    if stats.state == "retrying" then return name, stats.error, "no failure" end
    if stats.state ~= "failed" and got ~= wanted then return name, got, wanted end
  end
  local last_count = tonumber(report.mail_counts[#values] or "0")
  if not is_restarted and last_count ~= #values then fault "the mailer has lost its state" end
end

local function heal_services(world)
  local name, got, wanted
  for _ = 1, ROUNDS do
    name, got, wanted = first_behind(world, serve(world, { before = ROUND_TURNS }))
    if not name then return end
  end
  fault("the " .. name .. " has not caught up: it has %s, not %s", got, wanted)
end

local function draw_events(r)
  return {
    count = r:int(1, 4), deletes = r:chance(0.3) or nil, roll = r:chance(0.5) or nil,
    before = r:chance(0.6) and r:magnitude(5) or nil,
  }
end

steps.serve = {
  weight = 2, creates = true, draw = draw_events,
  run = function(world, step)
    add_events(world, step)
    serve(world, { before = step.before })
  end,
}

steps.disturb = {
  weight = 5, creates = true, disturbs = true,
  draw = function(r)
    local step = draw_events(r)
    step.kind = r:among("disturbance", script.sorted_keys(Services.DISTURBANCES))
    step.turns = r:pick { 3, 20, 150 }
    return step
  end,
  run = function(world, step)
    add_events(world, step)
    local kind, turns = step.kind or "disk", step.turns or 150
    local report = serve(world, { before = step.before, disturbance = kind, turns = turns })
    if kind == "append" then world.workers[HOST].has_failed_append = true end
    for _, stats in pairs(report.states) do
      if stats.state == "retrying" then world:count("events", "retries after " .. kind) end
    end
  end,
}

local function serve_both(world, turns)
  for _, id in ipairs { SUCCESSOR, HOST } do begin_serving(world, id, { before = turns }) end
  for _, id in ipairs { SUCCESSOR, HOST } do finish_serving(world, id) end
end

--- A second process starts the same work, and both run at once, as in an upgrade without downtime.
--- The first one then exits or is killed, and the second takes over.
steps.take_over = {
  weight = 3, creates = true,
  draw = function(r)
    local step = draw_events(r)
    step.kill = r:chance(0.5) or nil
    return step
  end,
  run = function(world, step)
    add_events(world, {})
    serve(world, { before = step.before })
    add_events(world, step)
    serve_both(world, 0) -- Otherwise the first would be done before the second has started.
    serve_both(world, step.before)
    local workers = world.workers
    if step.kill then
      world:kill(HOST)
    else
      world:call(HOST, "stop_serving", nil, { too_large = workers[HOST].has_failed_append })
      world:stop(HOST)
    end
    workers[HOST], workers[SUCCESSOR] = workers[SUCCESSOR], nil
  end,
}

--- The disturbances have ended, and nobody intervenes. All work must catch up.
steps.heal = {
  weight = 0, creates = true, draw = function() return {} end,
  run = function(world)
    add_events(world, {})
    heal_services(world)
    for _, name in ipairs(script.sorted_keys(world.performed)) do
      local step = model.copy(world.performed[name])
      step.crash, step.drain = nil, true
      world:perform(step)
    end
  end,
}

return { steps = steps, remote = remote }
