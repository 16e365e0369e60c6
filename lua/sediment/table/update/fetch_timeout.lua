-- How long the background of an in-memory table that follows a cluster may take for one fetch.
--
-- A fetch that times out starts again from its first byte, so on a slow or shared link a large
-- batch would never arrive. Each timeout therefore doubles the time for the next attempt. It starts
-- short, and becomes so again, because it is also how long a dead connection goes unnoticed.
local core = require "sediment.core"
local transient = require "sediment.base.transient"

local MIN_MS, MAX_MS = 4000, 300000 -- librdkafka allows no more.

---@class sediment.table.fetch_timeout
---@field timeout_ms integer the store's
---@field is_wanted fun(): boolean
---@field ms? integer nil while the store's own limits suffice
---@field thread? thread the background, during a round
---@field read_ms? number when that round has opened its first reader
local FetchTimeout = {}
FetchTimeout.__index = FetchTimeout

---@param timeout_ms integer
---@param is_wanted fun(): boolean
---@return sediment.table.fetch_timeout
function FetchTimeout.new(timeout_ms, is_wanted)
  return setmetatable({ timeout_ms = timeout_ms, is_wanted = is_wanted }, FetchTimeout)
end

--- Call before each round of the background.
function FetchTimeout:begin() self.thread, self.read_ms = coroutine.running(), nil end

--- Call before opening a reader. Returns itself if that reader gets more time than usual.
---@return sediment.table.fetch_timeout?
function FetchTimeout:claim()
  if not self.thread or self.thread ~= coroutine.running() then return nil end
  self.read_ms = self.read_ms or core.monotonic_ms()
  if self.ms and self.is_wanted() then return self end
  return nil
end

--- Whether the background is in a round that may outlast the store's timeout.
---@return boolean
function FetchTimeout:is_in_use() return self.ms ~= nil and self.read_ms ~= nil end

--- Call after each round.
---@param is_done boolean
---@param code? string
function FetchTimeout:conclude(is_done, code)
  local read_ms = self.read_ms
  self.thread, self.read_ms = nil, nil
  if not read_ms then return end
  if transient.is_outage(code) then
    self.ms = math.min(math.max(2 * (self.ms or self.timeout_ms), MIN_MS), MAX_MS)
  elseif is_done and core.monotonic_ms() - read_ms < math.min(self.timeout_ms, 30000) / 3 then
    self.ms = nil
  end
end

return FetchTimeout
