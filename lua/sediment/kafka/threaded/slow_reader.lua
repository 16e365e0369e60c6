-- A table's reader with more time than the store's (table/update/fetch_timeout.lua). It has a
-- worker thread and connections of its own, so that no other call waits for it or inherits its
-- limits.
local agents = require "sediment.kafka.threaded.agents"
local check = require "sediment.base.check"
local reading = require "sediment.kafka.threaded.reading"

local REQUEST_MS = "socket.timeout.ms"

local function options_for(given, ms)
  local options = check.copy_with(given, "timeout_ms", math.max(ms, given.timeout_ms or 0))
  local settings = given.options or {}
  options.options = check.copy_with(settings, REQUEST_MS, settings[REQUEST_MS] or ms)
  return options
end

--- Takes the arguments of reading.of_log after the timeout.
---@param store table
---@param fetch_timeout sediment.table.fetch_timeout
---@return table? reader, string?, string?
return function(store, fetch_timeout, ...)
  local usual = store.agents
  local options = options_for(usual.options, fetch_timeout.ms)
  local own = agents.new(usual.scheduler, usual.path, options, options.timeout_ms)
  local kept, message, code = own:keep(usual.timeout_ms, "slow", "log_reader", ...)
  if not kept then return nil, message, code end
  local reader = reading.new(kept)
  function reader.on_wait() -- Neither a close nor the host's shutdown waits for the transfer.
    if not fetch_timeout.is_wanted() then own:stop(0) end
  end
  return reader
end
