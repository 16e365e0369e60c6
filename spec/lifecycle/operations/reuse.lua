-- A consumer that reads with records { reuse = true }. Its iterator stays open between steps, so
-- the other steps change the topic while it holds a lease.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local kept = require "lifecycle.kept"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local function has_own_headers(r)
  if not r.headers then return false end
  local name = r.headers[1][1]
  local marks_tombstone = name == "sediment.expired" or name == "sediment.policy"
  return r.value ~= nil or not marks_tombstone
end

local WARM_UP = 100 -- Only a loop that has returned many records gets a lease.

local function open(worker, step)
  local store = worker.store(step.readonly)
  local consumer = worker.must(store:consumer {
    topics = { step.topic }, auto_offset_reset = "earliest",
  })
  return { state = consumer, topic_id = step.topic_id, records = {} }
end

--- Reads the next record again and again, and leaves it unread.
local function warm_up(worker, handle)
  for _ = 1, WARM_UP do
    local r = handle.iterate()
    if not r then return end
    worker.must(handle.state:seek(r.topic, r.partition, r.offset))
  end
end

--- Returns whether it reached the end.
local function read(worker, handle, step)
  if not handle.iterate then
    handle.iterate = handle.state:records { reuse = true }
    warm_up(worker, handle)
  end
  for _ = 1, step.count or math.huge do
    local r = handle.iterate()
    if not r then
      handle.iterate = nil
      return true
    end
    handle.records[#handle.records + 1] = {
      topic = r.topic, partition = r.partition, offset = r.offset, timestamp = r.timestamp,
      key = r.key, value = model.decode(r.value), has_headers = has_own_headers(r),
    }
  end
  return false
end

--- Returns all that the consumer has read since it was opened. A failure closes it.
function remote.consume(worker, step)
  local handle, name = kept(worker, "reuse", step, open)
  local core, leases = require "sediment.core", 0
  local lease = core.lease
  function core.lease(...)
    local granted = lease(...)
    leases = leases + (granted and 1 or 0)
    return granted
  end
  local ok, result = pcall(read, worker, handle, step)
  core.lease = lease
  if ok then return { records = handle.records, is_at_end = result, has_leased = leases > 0 } end
  worker.tables[name] = nil
  worker.must(handle.state:close())
  error(result, 0)
end

--- Returns the labels of the records. Cleanup may have removed some since they were read.
local function check_records(topic, records)
  local known, held, last = {}, {}, {}
  for _, list in ipairs { topic.records, topic.removed } do
    for _, r in ipairs(list) do known[r.label] = r end
  end
  for _, r in ipairs(records) do
    local label = model.label(r.topic, r)
    if not (known[label] or topic.unobserved) then fault("a consumer invented %s", label) end
    if r.offset <= (last[r.partition] or -1) then fault("a consumer went back to %s", label) end
    if r.has_headers and known[label] and not known[label].deadline then
      fault("a consumer added headers to %s", label)
    end
    held[label], last[r.partition] = true, r.offset
  end
  return held, last
end

steps.consume = {
  weight = 4,
  draw = function(r)
    return {
      topic = draw.topic(r), process = draw.process(r), readonly = r:chance(0.3) or nil,
      count = r:chance(0.5) and r:int(1, 3) or nil,
    }
  end,
  run = function(world, step, topic)
    step.topic_id = topic.id
    local justified = { resync = topic.compact and #topic.removed > 0 }
    local result = world:call(step.process, "consume", step, justified)
    if not result then return end
    if result.has_leased then world:count("events", "consumers with a lease") end
    local held, last = check_records(topic, result.records)
    for _, r in ipairs(topic.records) do
      local is_due = result.is_at_end or r.offset < (last[r.partition] or 0)
      if is_due and not held[r.label] then fault("a consumer skipped %s", r.label) end
    end
    local stale = result.is_at_end and model.missed_deletion(topic, held)
    if stale then fault("a consumer missed the deletion of %s without resync", stale.label) end
  end,
}

return { steps = steps, remote = remote }
