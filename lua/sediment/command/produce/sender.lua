-- Sends records to a cluster without waiting for each, so that they form batches.
local errors = require "sediment.base.errors"

--- The sender keeps it up to date.
---@class sediment.sending_progress
---@field line? integer where the next record is in the input; after a failure, where that one was
---@field count integer acknowledged records
---@field failure? { line: integer, message: string, code: string } the first by its line

---@class sediment.sender
---@field package store sediment.store
---@field package topic sediment.topic
---@field package progress sediment.sending_progress
---@field package in_flight integer bytes
---@field package in_flight_max number
local Sender = {}
Sender.__index = Sender

local must = errors.must
local IN_FLIGHT_RECORDS, IN_FLIGHT_BYTES = 20000, 32 * 1024 * 1024
local BATCH_FRAMING_BYTES, RECORD_FRAMING_BYTES = 61, 32 -- The second is an upper bound.

---@param store sediment.store
---@param topic sediment.topic
---@param progress sediment.sending_progress
---@param batch_bytes? number no more is in flight, so that no batch can be larger
---@return sediment.sender
function Sender.new(store, topic, progress, batch_bytes)
  local limit = math.min(IN_FLIGHT_BYTES, (batch_bytes or math.huge) - BATCH_FRAMING_BYTES)
  local self = { store = store, topic = topic, progress = progress, in_flight = 0 }
  self.in_flight_max = limit
  return setmetatable(self, Sender)
end

--- Collects the responses, and raises the first failure.
---@param timeout_ms integer
function Sender:poll(timeout_ms)
  must(self.store:deliver(timeout_ms))
  local failure = self.progress.failure
  if not failure then return end
  self.progress.line = failure.line
  errors.fail(failure.code, "%s", failure.message)
end

---@param self sediment.sender
---@param size integer
---@return boolean
local function has_room(self, size)
  if self.in_flight == 0 then return true end
  if self.in_flight + size > self.in_flight_max then return false end
  return self.store:pending() < IN_FLIGHT_RECORDS
end

--- Waits while too much is in flight.
---@param key? string
---@param value? string
---@param options table of the append; its `on_done` is replaced
function Sender:send(key, value, options)
  local progress = self.progress
  local line, size = progress.line or 0, #(key or "") + #(value or "") + RECORD_FRAMING_BYTES
  function options.on_done(offset, message, code)
    self.in_flight, progress.count = self.in_flight - size, progress.count + (offset and 1 or 0)
    if not offset and (not progress.failure or line < progress.failure.line) then
      progress.failure = { line = line, message = message, code = code }
    end
  end
  while not has_room(self, size) do self:poll(100) end
  self.in_flight = self.in_flight + size
  repeat
    local pending, message, code = self.topic:append_async(key, value, options)
    if code == "busy" then
      self:poll(100)
    elseif must(pending, message, code):done() then
      self:poll(0)
    end
  until pending
end

--- Waits for all responses, and raises the first failure.
function Sender:finish()
  while self.store:pending() > 0 do must(self.store:deliver(100)) end
  self:poll(0)
end

return Sender
