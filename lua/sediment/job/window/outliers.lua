-- A record that was dated in the future when it was appended may be in the past when a job reads
-- it. The clock cannot tell then, but the records after it can. Such an outlier goes into its own
-- window, and moves no watermark. Failures are raised as error objects.
local must = require("sediment.base.check").or_throw

local WITNESSES = 50 -- Fewer old records are taken for late ones.
local ALLIES = 10 -- of those may be ahead too, as if one of several clocks is wrong

---@class sediment.window.outliers
---@field run table from job/runner.lua
---@field gap integer by which an outlier is ahead of its neighbors
---@field found table<string, true> by a merge, which has read them ahead
local Outliers = {}
Outliers.__index = Outliers

---@param run table
---@param gap integer
---@return sediment.window.outliers
function Outliers.new(run, gap)
  return setmetatable({ run = run, gap = gap, found = {} }, Outliers)
end

local function id_of(record)
  return ("%s-%d@%.0f"):format(record.topic, record.partition, record.offset)
end

---@param record table
---@param previous number a time that its partition had reached
---@param following? table the next record, if it is at hand
---@return boolean
function Outliers:check(record, previous, following)
  local limit, p = record.timestamp - self.gap, record.partition
  if previous >= limit or following and following.timestamp >= limit then return false end
  local topic, count = self.run.source.topics[record.topic], 0
  local to = math.min(must(topic:latest(p)), record.offset + 4 * WITNESSES) -- Offsets have gaps.
  if to <= record.offset + WITNESSES then return false end
  if must(topic:earliest(p)) > record.offset then return false end
  local allies = 0
  for _, _, _, timestamp in topic:records { partition = p, from = record.offset + 1, to = to } do
    count = count + 1
    if count <= WITNESSES and timestamp >= limit then allies = allies + 1 end
  end
  return allies <= ALLIES and count >= WITNESSES and self:add(record)
end

---@param record table
---@return true
function Outliers:add(record)
  self.found[id_of(record)] = true
  return true
end

--- Whether that is the timestamp of the record that the script is handling, and an outlier.
---@param timestamp number
---@param previous number
---@return boolean
function Outliers:is_current(timestamp, previous)
  local span, source, index = self.run.calling, self.run.source, self.run.committer.index
  local record = span and source.buffer:record(index, span.topic, span.partition)
  if not record or record.timestamp ~= timestamp then return false end
  return self.found[id_of(record)] or not source.is_merged
    and self:check(record, previous, index < span.last and source.buffer:record(index + 1) or nil)
end

return Outliers
