-- Marks by which a job recognizes a topic. Locally that is its id. A cluster's topic ids are
-- unknown, so there it is a lower bound of the topic's length, and a witness: the last record of
-- its longest partition. Failures are raised as error objects.
local bytes = require "sediment.base.bytes"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local inputs = require "sediment.job.input.partitions"

local must = errors.must

local marks = {}

local FORMAT, PATTERN = "p%do%.0ft%.0fd%s", "^%d+p(%d+)o(%d+)t(%d+)d(%w+)$"

local function log_of(topic, p, log_end)
  return {
    start = must(topic:earliest(p)), log_end = log_end, records = inputs.records_of(topic, p),
    compacted = true,
  }
end

-- The markers of transactions may follow the last record.
local function witness_in(topic, p, log_end)
  local log, to, span = log_of(topic, p, log_end), log_end, 2
  while to > log.start do
    local from, last = math.max(log.start, to - span), nil
    for offset, key, value, timestamp, headers in log.records(from, to) do
      last = { offset = offset, key = key, value = value, timestamp = timestamp, headers = headers }
    end
    if last then return FORMAT:format(p, last.offset, log_end, inputs.witness(last).digest) end
    to, span = from, span * 16
  end
  return ""
end

local function matches(topic, ends, length, mark)
  local p, offset, to, digest = mark:match(PATTERN)
  if length < (tonumber(mark:match "^%d+") or 0) then return false end
  if not p then return true end
  p = tonumber(p)
  local witness = { offset = tonumber(offset), to = tonumber(to), digest = digest }
  return ends[p] ~= nil and inputs.is_same_log(log_of(topic, p, ends[p]), witness)
end

---@param topic sediment.topic
---@param old? string
---@return string mark
---@return boolean is_same_topic as `old`
function marks.of_local(topic, old)
  local mark = "x" .. bytes.hex(core.topic_id(topic))
  return mark, mark == old
end

--- The old mark is checked last, so that the new one is of the same topic.
---@param topic sediment.topic
---@param old? string
---@param added integer the records that the next commit appends
---@return string mark
---@return boolean is_same_topic as `old`
function marks.on_cluster(topic, old, added)
  local ends, length, longest = {}, 0, 0
  for p = 0, must(topic:partitions()) - 1 do
    ends[p] = must(topic:latest(p))
    length, longest = length + ends[p], ends[p] > ends[longest] and p or longest
  end
  local mark = ("%.0f"):format(length + added) .. witness_in(topic, longest, ends[longest])
  return mark, old ~= nil and matches(topic, ends, length, old)
end

--- Whether the mark would accept any topic that is long enough.
---@param mark string
---@return boolean
function marks.lacks_witness(mark) return mark:find "^%d+$" ~= nil end

return marks
