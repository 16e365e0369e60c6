-- Finds the offsets that a trim deletes from each partition.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local one_partition = require "sediment.topic.one_partition"
local times = require "sediment.base.times"

local cuts = {}

local must = errors.must

local BEYOND_END = "%s-%d: offset %.0f is beyond the log end, %.0f; "
  .. "to delete all records, pass --before latest"

---@alias sediment.trim.position integer|"earliest"|"latest"|{ time: integer }

---@param topic sediment.topic
---@param range { partition: integer, from: integer, to: integer, isolation: string }
---@param time integer
---@return integer?
local function scan_for_time(topic, range, time)
  for offset, _, _, timestamp in topic:records(range) do
    if timestamp >= time then return offset end
  end
end

--- Returns the offset of the first record at or after a time, but at most `log_end`.
---@param topic sediment.topic
---@param p integer
---@param time integer
---@param start integer
---@param log_end integer
---@return integer
local function offset_of_time(topic, p, time, start, log_end)
  if time <= 0 then return start end
  local offset = must(topic:offset_for_time(times.exact(time), p))
  -- A cluster's lookup can miss a record among timestamps that are far out of order
  -- (csrc/lua_kafka/time_lookup.c). The whole partition would then be deleted.
  local may_be_hidden = not offset and start < log_end and not check.is_local(topic)
  if may_be_hidden then
    local range = { partition = p, from = start, to = log_end, isolation = "uncommitted" }
    offset = scan_for_time(topic, range, time)
  end
  return math.min(offset or log_end, log_end)
end

---@param topic sediment.topic
---@param name string
---@param p integer
---@param before sediment.trim.position
---@return sediment.cut
local function cut_of(topic, name, p, before)
  -- The end is read before a time is looked up, so that no record appended since is deleted.
  local start, log_end = must(topic:earliest(p)), must(topic:latest(p))
  local to = start
  if type(before) == "number" then
    if before > log_end then
      errors.fail("offset_out_of_range", BEYOND_END, name, p, before, log_end)
    end
    to = before
  elseif type(before) == "table" then
    to = offset_of_time(topic, p, before.time, start, log_end)
  elseif before == "latest" then
    to = log_end
  end
  to = math.max(start, to)
  return { partition = p, from = start, to = to, records = to - start }
end

--- Returns a cut for each partition, or only for the given one. Raises if there is no such offset.
---@param topic sediment.topic
---@param name string
---@param before sediment.trim.position
---@param partition? integer
---@return sediment.cut[]
function cuts.before(topic, name, before, partition)
  if partition then return { cut_of(topic, name, partition, before) } end
  local count, list = must(topic:partitions()), {}
  one_partition.check_position(topic, name, before)
  for p = 0, count - 1 do list[p + 1] = cut_of(topic, name, p, before) end
  return list
end

return cuts
