-- Counts a run's late records, and makes dead letters of those that no on_late takes.
local errors = require "sediment.base.errors"
local input = require "sediment.job.window.input"
local internal_topics = require "sediment.job.internal_topics"

local WARNING = "some records are too late for the windows in topic '%s', or dated in " ..
  "the future; they are in topic '%s'. Partitions are merged by the records' timestamps, so " ..
  "times from the payload must follow those to within grace_ms; set them with " ..
  "`sediment produce --timestamp` or append's `timestamp`"

--- `message` is that of the dead letter, if the record is to have one.
---@alias sediment.window.late fun(window: table, key: string, given: table, message: string|false)

-- What on_close or a hook adds has no input record.
local function stand_in(window, key, given)
  local value = given.value
  if type(value) ~= "string" then
    local ok, text = pcall(window.contents.encode, value)
    value = tostring(ok and text or value)
  end
  return {
    topic = window.name, partition = -1, offset = -1, key = key, value = value,
    timestamp = given.timestamp,
  }
end

--- Returns the function `on_late` of a set of windows.
---@param run table from job/runner.lua
---@return sediment.window.late
return function(run)
  local outbox, queues = run.output.outbox, {}

  -- Neither a dead letter of its own nor a pcall in the script must hide the loss.
  local function must(f, ...)
    local result, why = errors.catch(f, ...)
    return result or outbox:fail("cannot write a late record to its topic: " .. why)
  end

  local function queue_of(window)
    if not queues[window] then
      queues[window] = run.dead_letters
        or must(internal_topics.dead_letters, run, window .. ".late")
      run.host.notify(WARNING:format(window, queues[window].name), "warning")
    end
    return queues[window]
  end

  local function count() run.counts.late = run.counts.late + 1 end

  -- A record can be late in several calls of `add`.
  local last, is_noted = nil, {}
  local function is_first(record, what)
    if not record then return true end
    local id =
      ("%s-%d@%.0f %d"):format(record.topic, record.partition, record.offset, outbox.undone)
    if id ~= last then last, is_noted = id, {} end
    if is_noted[what] then return false end
    is_noted[what] = true
    return true
  end

  return function(window, key, given, message)
    local record = input.record(run)
    local queue = message and queue_of(window.name)
    if queue and is_first(record, queue) then
      must(queue.append, queue, record or stand_in(window, key, given), message)
    end
    if not is_first(record, count) then return end
    -- A callback is taken back with the writes of a record that fails.
    table.insert(outbox.callbacks, { length = outbox.length, call = count })
  end
end
