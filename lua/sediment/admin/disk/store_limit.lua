-- Whether a store can keep its store.max.bytes. Nothing is saved: each answer comes from the files
-- and the planner that maintenance uses, so a problem ends with its cause.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local store_limit = {}

---@class sediment.store_limit_status
---@field limit integer
---@field used integer
---@field is_reachable boolean
---@field message? string why it is not reachable
---@field unenrolled string[] the topics that are not enrolled, if it is not reachable

--- Returns nil for a cluster, and for a store without a limit.
---@param store sediment.store
---@return sediment.store_limit_status?
function store_limit.status(store)
  if not check.is_local(store) then return nil end
  local plan, message, code = core.limit_plan(store, { at = core.now(store), skips_records = true })
  if plan == false then return nil end
  return errors.must(plan, message, code)
end

---@param store sediment.store
---@return string? message if the limit cannot be reached
function store_limit.problem(store)
  local status = store_limit.status(store)
  return status and status.message
end

return store_limit
