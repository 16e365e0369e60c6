-- How long opening waits for the cluster, when it can do without.
local core = require "sediment.kafka.core"
local transient = require "sediment.base.transient"

local outage = {}

local PATIENCE_MS, AGAIN_MS, REMEMBER_MS = 2000, 250, 5000

---@param timeout_ms integer the store's
---@return integer
function outage.first_patience_ms(timeout_ms)
  return math.floor(math.min(PATIENCE_MS, timeout_ms / 2))
end

--- A program that opens several tables waits only once.
---@param store any a blocking store
---@param has_fallback boolean
---@return integer
function outage.patience_ms(store, has_fallback)
  local timeout_ms, failed_ms = core.timeout_ms(store, true), core.life(store).failed_ms
  local first_ms = outage.first_patience_ms(timeout_ms)
  if failed_ms and core.monotonic_ms() - failed_ms < REMEMBER_MS then
    return has_fallback and math.min(first_ms, AGAIN_MS) or first_ms
  end
  return has_fallback and first_ms or timeout_ms
end

--- Records the result of such a wait, and returns whether the cluster was unreachable.
---@param store any
---@param code? string
---@return boolean
function outage.note(store, code)
  local is_away = transient.is_outage(code)
  core.life(store).failed_ms = is_away and core.monotonic_ms() or nil
  return is_away
end

return outage
