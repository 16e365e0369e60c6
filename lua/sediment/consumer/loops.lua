-- Keeps a loop from committing the record at which an earlier one with `commit_every` was left.
-- After a break or an error, only the program knows whether it has processed that record.
local consumer_options = require "sediment.consumer.options"
local usage = require "sediment.base.usage"

local loops = {}

local LEFT_EARLY = "records: the previous loop with commit_every has not ended, so offset %.0f of "
  .. "%s-%d may be unprocessed; call consumer:commit() to accept that record, or seek back to it"

---@class sediment.consumer.loop
---@field record table|false the one that it has returned last, until it is asked for the next

-- After a rebalance, the partition's owner starts at the commit, even if that is this consumer.
local function is_redelivered(consumer, record)
  local position, _, code = consumer:position(record.topic, record.partition)
  return code == "fenced" or (position ~= nil and position <= record.offset)
end

-- A transaction can have committed it.
local function is_committed(consumer, record)
  return (consumer:committed(record.topic, record.partition) or 0) > record.offset
end

--- Returns the state of a new loop, which its iterator keeps current.
---@param consumer table
---@param every? integer
---@return sediment.consumer.loop
function loops.begin(consumer, every)
  local loop = consumer.backend.loop or { record = false }
  local record = loop.record
  if record and not (is_redelivered(consumer, record) or is_committed(consumer, record)) then
    usage.raise(LEFT_EARLY:format(record.offset, record.topic, record.partition))
  end
  consumer.backend.loop, loop.record = loop, false
  return every and loop or { record = false }
end

local function is_of_partition(record, topic, p)
  return record.topic == topic and record.partition == tonumber(p or 0)
end

local function covers(what, record)
  if what == nil then return true end
  for _, place in ipairs(consumer_options.places(what, math.huge)) do
    local is_own_partition = is_of_partition(record, place.topic, place.partition)
    if is_own_partition and place.offset > record.offset then return true end
  end
  return false
end

--- Takes the argument and the results of the program's commit, and returns the results.
---@param backend { loop?: sediment.consumer.loop }
---@param what? table
---@return any ...
function loops.note_commit(backend, what, ...)
  local loop = backend.loop
  if loop and loop.record and covers(what, loop.record) then loop.record = false end
  return ...
end

--- The same for its seek.
---@param backend { loop?: sediment.consumer.loop }
---@param topic string
---@param p? integer|string
---@param done? any
---@return any ...
function loops.note_seek(backend, topic, p, done, ...)
  local loop = backend.loop
  local has_moved = done and loop and loop.record and is_of_partition(loop.record, topic, p)
  if loop and has_moved then loop.record = false end
  return done, ...
end

return loops
