-- Notices that an open transaction on a cluster has been hiding a partition's later records.
--
-- A partition is *blocked* from the first poll that finds its readable end below its log end, until
-- that readable end moves. Healthy transactions block a partition too, but each ends soon.
local idle_polls = require "sediment.topic.idle_polls"

local PATIENCE_MS = 10000
-- The log ends take a request of their own, which must fit into an idle mirror's traffic.
local POLLS_PER_REQUEST = 4
local HIDDEN = "an open transaction has hidden the records of %s-%d from offset %.0f on%s for over "
  .. "%d seconds. They are not mirrored, and do not count as lag, until it commits or aborts"

---@class sediment.mirror.source.hidden_records
---@field topic string
---@field blocked table<integer, { offset: integer, since_ms: number }> by partition, from 1
---@field polled_ms number
---@field request_due_ms number
local HiddenRecords = {}
HiddenRecords.__index = HiddenRecords

---@param topic string
---@return sediment.mirror.source.hidden_records
function HiddenRecords.new(topic)
  local self = { topic = topic, blocked = {}, polled_ms = 0, request_due_ms = -math.huge }
  return setmetatable(self, HiddenRecords)
end

--- Call after each poll of the readable ends.
---@param now_ms number by the monotonic clock
---@param readable_ends integer[]
---@param request_log_ends fun(): integer[]
function HiddenRecords:update(now_ms, readable_ends, request_log_ends)
  local blocked = self.blocked
  self.polled_ms = now_ms
  for i, block in pairs(blocked) do
    if readable_ends[i] ~= block.offset then blocked[i] = nil end
  end
  if now_ms < self.request_due_ms then return end

  for i, log_end in ipairs(request_log_ends()) do
    if log_end <= readable_ends[i] then
      blocked[i] = nil
    elseif not blocked[i] then
      blocked[i] = { offset = readable_ends[i], since_ms = now_ms }
    end
  end
  local poll_ms = idle_polls.interval_ms(self.topic, #readable_ends)
  self.request_due_ms = now_ms + POLLS_PER_REQUEST * poll_ms
end

local function others_text(count)
  if count == 0 then return "" end
  return (", and those of %d more partition%s,"):format(count, count == 1 and "" or "s")
end

--- The text stays the same while the same partitions are blocked, so that it is logged once.
---@return string?
function HiddenRecords:warning()
  local overdue = {}
  for i, block in pairs(self.blocked) do
    if self.polled_ms - block.since_ms >= PATIENCE_MS then table.insert(overdue, i) end
  end
  table.sort(overdue)
  local first = overdue[1]
  if not first then return nil end
  return HIDDEN:format(self.topic, first - 1, self.blocked[first].offset,
    others_text(#overdue - 1), PATIENCE_MS / 1000)
end

return HiddenRecords
