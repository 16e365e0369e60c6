-- The order in which a local consumer reads its partitions. Those that may have records take turns
-- in a queue. The others are idle: they cost one comparison of their log end, in C.
local core = require "sediment.core"

-- While polls are full, idle partitions are checked at this rate for each record delivered, and at
-- least this often.
local CHECKS_PER_RECORD, CHECKS_PER_POLL, CHECK_MS = 0.01, 16, 50

-- The same applies to polls that are not full, once many checks in a row have found the same one of
-- many partitions.
local HOT_STREAK, MANY = 32, 64

---@class sediment.consumer.schedule
---@field queue table<integer, table>
---@field first integer
---@field last integer
---@field size integer the number of shares
---@field topics { name: string, handle: any, shares: table, ends: (integer|false)[] }[]
---@field credit number
---@field checked_ms integer
---@field hot? table
---@field streak integer
local Schedule = {}
Schedule.__index = Schedule

--- Queues every share.
---@param shares table[] grouped by topic
---@return sediment.consumer.schedule
function Schedule.new(shares)
  local self = setmetatable({
    queue = {}, first = 1, last = 0, size = #shares, topics = {}, credit = 0, checked_ms = 0,
    streak = 0,
  }, Schedule)
  local topic
  for _, share in ipairs(shares) do
    if not topic or topic.name ~= share.topic then
      topic = { name = share.topic, shares = {}, ends = {} }
      self.topics[#self.topics + 1] = topic
    end
    topic.shares[share.partition], share.ends, share.queued = share, topic.ends, false
    self:wake(share)
  end
  return self
end

---@return integer
function Schedule:length() return self.last - self.first + 1 end

---@return table share
function Schedule:front() return self.queue[self.first] end

--- Adds a share to the back of the queue, unless it is queued.
---@param share table
function Schedule:wake(share)
  if share.queued then return end
  self.last = self.last + 1
  self.queue[self.last] = share
  share.queued, share.ends[share.partition + 1] = true, false
end

--- Removes the front share.
---@param log_end? integer it is queued again once its log ends elsewhere
function Schedule:pop(log_end)
  local share = self:front()
  self.queue[self.first], self.first = nil, self.first + 1
  if self.first > self.last then self.first, self.last = 1, 0 end
  share.queued, share.ends[share.partition + 1] = false, log_end or false
end

--- Queues the idle shares whose log or topic has changed.
---@param handles table<string, sediment.topic>
function Schedule:check(handles)
  for _, topic in ipairs(self.topics) do
    local handle = handles[topic.name]
    local moved = handle and handle == topic.handle and core.moved(handle, topic.ends)
    if moved then
      for _, p in ipairs(moved) do self:wake(topic.shares[p]) end
    else
      for _, share in pairs(topic.shares) do self:wake(share) end
    end
    topic.handle = handle
  end
  self.credit, self.checked_ms = 0, core.monotonic_ms()
  if self:length() == 0 then return end
  self.streak = self:length() == 1 and self:front() == self.hot and self.streak + 1 or 0
  self.hot = self:front()
end

--- Whether a poll of `max` records should check first, so that no partition starves.
---@param max integer
---@return boolean
function Schedule:is_check_due(max)
  local queued = self:length()
  if queued == self.size and self.checked_ms > 0 then return false end
  self.credit = self.credit + CHECKS_PER_POLL + max * CHECKS_PER_RECORD
  return self.credit >= self.size - queued or core.monotonic_ms() - self.checked_ms >= CHECK_MS
end

--- Queues the share that has been the only busy one, if there is such a share.
---@return boolean
function Schedule:wake_hot()
  if self.size <= MANY or self.streak < HOT_STREAK then return false end
  self:wake(self.hot)
  return true
end

return Schedule
