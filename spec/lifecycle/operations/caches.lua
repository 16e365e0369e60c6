-- Jobs that count their input in a top-level variable, which is ahead of what is durable when a
-- write fails. Each record must still count once. Their topics are their own, so the maintenance
-- and restores of all other steps act on them between their runs.
local Services = require "lifecycle.services"
local disk = require "disk"
local draw = require "lifecycle.draw"
local exhaust = require "exhaust"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"
local script = require "lifecycle.script"

local steps, remote = {}, {}

-- A shortage affects a whole process, so the jobs have one of their own.
local RUNNER = 8

local SCRIPT = [[
local name, exactly_once, checkpoint = %q, %s, %s
local LOG = require("lifecycle.services").LOG
local cache = {}
local counts, receipts
return {
  group = name, topics = { name }, exactly_once = exactly_once, checkpoint = checkpoint,
  commit_every = %d,
  init = function(_, store)
    receipts = assert(store:topic(name .. "_receipts", LOG))
    counts = not checkpoint and assert(store:kv(name .. "_counts"))
  end,
  on_record = function(record, state)
    local key = record.key
    if not cache[key] then
      cache[key] = checkpoint and (state[key] or 0) or tonumber(counts:get(key) or 0)
    end
    cache[key] = cache[key] + 1
    if checkpoint then state[key] = cache[key] else assert(counts:put(key, cache[key])) end
    assert(receipts:append(record.value, cache[key], { sync = not exactly_once }))
  end,
}]]

local KINDS = {
  tables = { exactly_once = true, checkpoint = false },
  checkpoint = { exactly_once = false, checkpoint = true },
  both = { exactly_once = true, checkpoint = true },
}

local SHORTAGES = { disk = exhaust.disk, descriptors = exhaust.descriptors }

local function append(worker, topic, orders)
  for _, order in ipairs(orders) do
    worker.must(topic:append(order.key, order.id, { sync = true }))
  end
end

--- Returns whether the job had to retry.
local function run_in_shortage(job, request)
  local restore, renew = SHORTAGES[request.shortage]()
  local failures = 0
  while failures < request.failures and not job:wait(5) do
    if job:stats().error then failures = failures + 1 end
    if renew then renew() end
  end
  restore()
  return failures > 0
end

function remote.add_orders(worker, request)
  append(worker, worker.must(worker.store():topic(request.name, Services.LOG)), request.orders)
end

--- Runs the job until it has filled its cache, and then on more orders.
function remote.run_cached(worker, request)
  -- Without a scheduler, retries are logged to stderr, and writing that file would raise SIGXFSZ.
  rawset(io, "stderr", assert(io.open("/dev/null", "w")))
  Services.shorten_pauses()
  local job = worker.must(worker.store():job(request.name .. ".lua"))
  worker.must(job:wait())
  append(worker, worker.topic(request.name), request.orders)
  local has_retried = request.shortage and run_in_shortage(job, request)
  worker.must(job:wait())
  worker.must(job:close())
  return { has_retried = has_retried }
end

local function new_orders(world, all, count)
  local added = {}
  for i = 1, count do
    added[i] = { key = draw.KEYS[#all % 2 + 1], id = world:new_value() }
    all[#all + 1] = added[i]
  end
  return added
end

--- Each order has a receipt with its number among those of its key.
local function check(world, name, kind, orders)
  local counts, wanted, seen = {}, {}, {}
  for _, order in ipairs(orders) do
    counts[order.key] = (counts[order.key] or 0) + 1
    wanted[order.id] = tostring(counts[order.key])
  end
  local logs = world:read_store "store"
  for _, r in ipairs(logs[name .. "_receipts"].records) do
    if r.value ~= wanted[r.key] then
      fault("a job with a cache has counted %s instead of %s", r.value, wanted[r.key])
    end
    if seen[r.key] and kind.exactly_once then fault("a job with a cache wrote %s twice", r.key) end
    seen[r.key] = true
  end
  for id in pairs(wanted) do
    if not seen[id] then fault("a job with a cache skipped %s", id) end
  end
  if kind.checkpoint then return end
  local saved, expected = model.describe(logs[name .. "_counts"].values), model.describe(counts)
  if saved ~= expected then fault("a job with a cache has saved %s, not %s", saved, expected) end
end

steps.cached_job = {
  weight = 4, creates = true,
  draw = function(r)
    return {
      kind = r:among("cached job", script.sorted_keys(KINDS)), count = r:int(1, 5),
      shortage = r:pick { "disk", "disk", "descriptors", false } or nil, failures = r:int(1, 4),
      commit_every = r:pick { 1, 2, 100 },
    }
  end,
  run = function(world, step)
    local name, kind = "cached_" .. (step.kind or "tables"), KINDS[step.kind or "tables"]
    disk.write(world:path(name .. ".lua"), SCRIPT:format(name, tostring(kind.exactly_once),
      tostring(kind.checkpoint), step.commit_every or 2))
    world.stored[name] = world.stored[name] or {}
    local orders = world.stored[name]
    world:call(RUNNER, "add_orders", { name = name, orders = new_orders(world, orders, 2) })
    local result = world:call(RUNNER, "run_cached", {
      name = name, orders = new_orders(world, orders, step.count or 1),
      shortage = step.shortage, failures = step.failures or 1,
    })
    if result.has_retried then world:count("events", "retries of a job with a cache") end
    world:call(RUNNER, "close")
    world:stop(RUNNER)
    check(world, name, kind, orders)
  end,
}

return { steps = steps, remote = remote }
