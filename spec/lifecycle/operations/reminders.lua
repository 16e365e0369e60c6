-- A queue with `latest` that is paused, listed and changed. Only a key's present value may be
-- offered, and it ends exactly once as a write of tx:ack unless it was cancelled.
local Services = require "lifecycle.services"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"
local overdue = require "overdue"

local steps, remote = {}, {}

local TOPIC, DONE = "reminders", "reminders_done"
local OPTIONS = { group = "notifiers", latest = true, attempts = math.huge, backoff_ms = 0 }
local LATER_MS = 3 * model.HOUR -- than any lease or delay

local function open(worker, store)
  worker.must(worker.must(store:kv(TOPIC)):close())
  worker.must(store:topic(DONE, Services.LOG))
  return worker.must(store:queue(TOPIC, OPTIONS))
end

local function finish(store, task)
  return store:transaction(function(tx)
    tx:append(store:topic(DONE), task.records[1].value, "x")
    tx:ack(task)
  end)
end

local function offer(worker, queue)
  local task, message, code = queue:take()
  worker.must(not message, message, code)
  return task
end

--- Makes the step's change, and returns the values that are listed afterwards.
function remote.change_reminder(worker, request)
  local store = worker.store()
  local queue, kv = open(worker, store), worker.must(store:kv(TOPIC))
  local how, listed = request.how, {}
  if how == "put" then
    local delay = request.due and { time = request.due } or nil
    worker.must(kv:put(request.key, request.value, { delay = delay, sync = true }))
  elseif how == "delete" then
    worker.must(kv:delete(request.key, { sync = true }))
  else
    worker.must(queue[how](queue, { key = request.key }))
  end
  for _, task in ipairs(worker.must(queue:tasks())) do
    if task.state ~= "leased" then listed[#listed + 1] = task.value end
  end
  worker.must(kv:close() and queue:close())
  return listed
end

function remote.work_on_reminders(worker)
  local store, offered = worker.store(), {}
  local queue = open(worker, store)
  worker.must(queue:work(function(task)
    offered[#offered + 1] = task.records[1].value
    return finish(store, task)
  end, { timeout_ms = 0 }))
  worker.must(queue:close())
  return offered
end

-- The first task hangs, and then each outlasts its lease.
function remote.drain_reminders(worker, time)
  local function open_later(scheduler)
    local store = worker.must(require("sediment").open("store", {
      background = false, scheduler = scheduler, clock = function() return time end,
    }))
    return store, open(worker, store)
  end
  local store, queue = open_later()
  worker.must(queue:resume())
  if worker.must(queue:tasks())[1] then
    assert(select(2, overdue(open_later)) == "fenced", "an overdue task has committed")
    worker.must(queue:resume())
  end
  local offered = {}
  worker.must(queue:work(function(task)
    offered[#offered + 1] = task.records[1].value
    worker.must(queue:extend(task, 0))
    assert(offer(worker, queue), "an expired task is not offered")
    worker.must(finish(store, task))
  end, { timeout_ms = 0 }))
  worker.must(queue:close() and store:close())
  return offered
end

local function check(reminders, values, verb)
  local present = {}
  for _, value in pairs(reminders.values) do present[value] = true end
  for _, value in ipairs(values or {}) do
    if not present[value] then fault("the queue %s %s after its end", verb, value) end
  end
end

local function check_done(world, reminders, is_drained)
  local log, seen = world:read_store("store")[DONE], {}
  for _, record in ipairs(log and log.records or {}) do
    if seen[record.key] then fault("the queue ended %s twice", record.key) end
    seen[record.key] = true
  end
  for key, value in pairs(reminders.values) do
    if seen[value] then reminders.values[key] = nil end
    if is_drained and not seen[value] then fault("the queue lost %s", value) end
  end
end

local function change(world, reminders, step)
  local how, key = step.how or "put", step.key or draw.KEYS[1]
  local request = { how = how, key = key, value = world:new_value() }
  request.due = step.delay and world:time() + model.HOUR or nil
  -- These calls can be repeated, so a second one settles the outcome of a kill.
  local crash = how ~= "put" and step.crash or nil
  local listed = world:call(step.process, "change_reminder", request, nil, crash)
  listed = listed or world:call(step.process, "change_reminder", request)
  if how == "put" then reminders.values[key] = request.value end
  if how == "delete" or how == "cancel" then reminders.values[key] = nil end
  if how == "pause" or how == "resume" then reminders.is_paused = how == "pause" end
  check(reminders, listed, "lists")
end

steps.reminders = {
  weight = 3, catches_up = true, creates = true,
  draw = function(r)
    return {
      process = draw.process(r), key = r:pick { draw.KEYS[1], draw.KEYS[2] },
      how = r:pick { "put", "put", "put", "put", "delete", "cancel", "run", "pause", "resume" },
      delay = r:chance(0.5) or nil, work = r:chance(0.6) or nil, drain = r:chance(0.3) or nil,
      crash = draw.crash(r, 11),
    }
  end,
  run = function(world, step)
    world.stored.reminders = world.stored.reminders or { values = {}, latest = 0 }
    local reminders = world.stored.reminders
    reminders.latest = math.max(reminders.latest, world.latest, world:time())
    change(world, reminders, step)
    local offered = step.work and world:call(step.process, "work_on_reminders", {}, nil, step.crash)
    if reminders.is_paused and offered and offered[1] then fault "a paused queue offered a task" end
    check(reminders, offered, "offered")
    check_done(world, reminders)
    if not step.drain then return end
    reminders.latest, reminders.is_paused = reminders.latest + LATER_MS, false
    check(reminders, world:call(1, "drain_reminders", reminders.latest), "offered")
    check_done(world, reminders, true)
  end,
}

return { steps = steps, remote = remote }
