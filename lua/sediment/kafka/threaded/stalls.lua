-- Finds the threads that are waiting for a table's topic, as for a partition without a leader. A
-- table needs all of its partitions, so its other requests would wait too, and occupy every thread.
local core = require "sediment.kafka.core"

local STALLED_MS = 1000

---@class sediment.kafka.stalls.request
---@field topic string
---@field sent_ms number
---@field until_ms number 0 once it has ended

---@class sediment.kafka.stalls
---@field queues table<any, sediment.kafka.stalls.request[]> by thread, the oldest first
---@field answered_ms table<any, number> by thread, when one of those last succeeded
local Stalls = {}
Stalls.__index = Stalls

---@return sediment.kafka.stalls
function Stalls.new() return setmetatable({ queues = {}, answered_ms = {} }, Stalls) end

---@param agent any
---@param topic string
---@param timeout_ms number
---@return sediment.kafka.stalls.request
function Stalls:add(agent, topic, timeout_ms)
  local now = core.monotonic_ms()
  local request = { topic = topic, sent_ms = now, until_ms = now + timeout_ms }
  self.queues[agent] = self.queues[agent] or {}
  table.insert(self.queues[agent], request)
  return request
end

--- Takes the results of a request, and returns them.
---@param agent any
---@param request sediment.kafka.stalls.request
---@return ...
function Stalls:finish(agent, request, ...)
  request.until_ms = 0
  if ... ~= nil then self.answered_ms[agent] = core.monotonic_ms() end
  return ...
end

--- The topic that a thread is stalled on, if any.
---@param agent any
---@return string?
function Stalls:topic_of(agent)
  local queue, now = self.queues[agent], core.monotonic_ms()
  if not queue then return nil end
  if core.load(agent) == 0 then -- A caller that was cancelled has not ended its request.
    self.queues[agent] = nil
    return nil
  end
  while queue[1] and queue[1].until_ms <= now do table.remove(queue, 1) end
  if not queue[1] then return nil end
  -- A thread that is working off a backlog has old requests too.
  local since_ms = math.max(queue[1].sent_ms, self.answered_ms[agent] or -math.huge)
  return now - since_ms >= STALLED_MS and queue[1].topic or nil
end

return Stalls
