-- A record that was dated in the future when it was appended may be in the past when a job reads
-- it. The clock cannot tell then, but the records after it can, or for a time in its payload its
-- own timestamp. Such an outlier goes into its own window, and moves no watermark.
local errors = require "sediment.base.errors"

local must = errors.must

local SAMPLE = 50 -- Fewer old records are taken for late ones, unless the log ends.
local MOST_AHEAD = 10 -- of those may be ahead too, as if one of several clocks is wrong
local OWN_GAP_MS = 60000 -- the most that a window's size adds to `own_gap`
local FAR = 10 -- gaps; without an earlier time, a few nearer records are taken for late ones
local AHEAD = "a time that was added to the windows of '%s' is far ahead of its " ..
  "record's timestamp, so it closes no window"

---@class sediment.window.outliers
---@field run table from job/runner.lua
---@field gap integer by which a payload's time is ahead if it is an outlier
---@field own_gap integer the same for a record's own timestamp and its neighbors
---@field found table<string, true> by a merge, which has read them ahead
---@field read? { topic: string, partition: integer, from: integer, to: integer, times: table }
local Outliers = {}
Outliers.__index = Outliers

---@param run table
---@param grace integer
---@param size number
---@return sediment.window.outliers
function Outliers.new(run, grace, size)
  local own_gap = grace + math.min(size, OWN_GAP_MS)
  return setmetatable({ run = run, gap = grace + size, own_gap = own_gap, found = {} }, Outliers)
end

local function id_of(record)
  return ("%s-%d@%.0f"):format(record.topic, record.partition, record.offset)
end

-- In a sparse log each record is far ahead, so most must be cleared without a read.
local function are_next_ahead(record, limit, following)
  for i = 1, MOST_AHEAD + 1 do
    local other = following(i)
    local is_ahead_too = other and other.timestamp >= limit
      and other.partition == record.partition and other.topic == record.topic
    if not is_ahead_too then return false end
  end
  return true
end

-- Returns the timestamps of the next records by offset, and where they end.
local function times_after(self, record)
  local read, p, from = self.read, record.partition, record.offset + 1
  local is_same_partition = read and read.topic == record.topic and read.partition == p
  if not is_same_partition or read.from > from then read = nil end
  if read and from + 3 * SAMPLE <= read.to then return read.times, read.to end
  local topic = self.run.source.topics[record.topic]
  local to, times = math.min(must(topic:latest(p)), from + 4 * SAMPLE), {} -- Offsets have gaps.
  if read and to == read.to then return read.times, to end
  if to <= from or must(topic:earliest(p)) > record.offset then return times, from end
  for offset, _, _, timestamp in topic:records { partition = p, from = from, to = to } do
    times[offset] = timestamp
  end
  self.read = { topic = record.topic, partition = p, from = from, to = to, times = times }
  return times, to
end

---@param record table
---@param previous number a time that its partition had reached
---@param following fun(i: integer): table? the next records, as far as they are at hand
---@return boolean
function Outliers:check(record, previous, following)
  local limit = record.timestamp - self.own_gap
  if previous >= limit or are_next_ahead(record, limit, following) then return false end
  -- A few records count only if they are nearer to the earlier ones than to this.
  local middle = previous > self.gap and math.min(limit, (previous + record.timestamp) / 2)
    or record.timestamp - FAR * self.gap
  local times, to = times_after(self, record)
  local count, ahead, old, ends_old = 0, 0, 0, false
  for offset = record.offset + 1, to - 1 do
    local time = count < SAMPLE and times[offset]
    if time then
      count, ends_old = count + 1, time < middle
      if time >= limit then ahead = ahead + 1 end
      if ends_old then old = old + 1 end
    end
  end
  if ahead > MOST_AHEAD then return false end
  local is_contradicted = count == SAMPLE or old > ahead or ends_old
  return is_contradicted and self:add(record)
end

---@param record table
---@return true
function Outliers:add(record)
  self.found[id_of(record)] = true
  return true
end

-- A long series means that the records' timestamps are what is wrong.
local function is_ahead(self, window, lead)
  if lead <= self.gap or window.outlier_streak >= MOST_AHEAD then return false end
  window.outlier_streak = window.outlier_streak + 1
  if not window.has_outliers then self.run.host.notify(AHEAD:format(window.name), "warning") end
  window.has_outliers = true
  return true
end

--- The input record that the script is handling, as it is stored.
---@return table?
function Outliers:current_record()
  local span = self.run.calling
  return span and self.run.source.buffer:record(self.run.output.index, span.topic, span.partition)
end

--- Whether a time that the script adds for the record that it is handling is an outlier.
---@param window table
---@param timestamp number
---@param previous number
---@return boolean
function Outliers:is_current(window, timestamp, previous)
  local span, source, index = self.run.calling, self.run.source, self.run.output.index
  local record = self:current_record()
  if not record then return false end
  if record.timestamp ~= timestamp then
    return record.timestamp >= 0
      and is_ahead(self, window, timestamp - math.max(previous, record.timestamp))
  end
  if self.found[id_of(record)] then return true end
  if source.is_merged then return false end
  return self:check(record, previous, function(i)
    if index + i > span.last then return nil end
    return source.buffer:record(index + i, span.topic, span.partition)
  end)
end

return Outliers
