-- A job learns of an expiry only from its tombstone, which the store's maintenance writes. A short
-- program may end before any maintenance has run, so its job writes those itself.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local raw = require "sediment.topic.raw"

local expiry = {}

local must = errors.must

--- Writes the tombstones of the inputs' expired keys, if the store is local and writable.
---@param script table
---@param options sediment.job.options
---@return string? failure
function expiry.sweep(script, options)
  local store = options.store
  if not (store and check.is_local(store)) then return nil end
  for _, name in ipairs(script.reads) do
    if must(must(raw.topic(store, name)):config())["key.expiry"] then
      local _, failure, code = core.sweep(store) -- One sweep covers all topics of the store.
      return code ~= "readonly" and failure or nil
    end
  end
  return nil
end

-- A tombstone would end the pause of a backup's retention.
local function is_trial(options)
  if not options.group then return true end
  local store = options.store
  local status = store and check.is_local(store) and core.store_status(store)
  return status and status.is_paused
end

--- Call it before the run finds where its inputs end.
---@param script table
---@param options sediment.job.options
---@param host sediment.job.host
function expiry.sweep_before_start(script, options, host)
  local has_event_loop = host.pace ~= nil -- Such a host is a server, and runs maintenance itself.
  if has_event_loop or is_trial(options) then return end
  local failure = errors.unless("unknown_topic", expiry.sweep, script, options)
  if failure then host.notify("the job may keep expired keys: " .. failure, "warning") end
end

return expiry
