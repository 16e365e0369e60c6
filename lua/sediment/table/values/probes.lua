-- Looks for keys on behalf of a check of a call's arguments. These searches use the table's
-- internals, so they make no request to a cluster. One that fails finds nothing, since its failure
-- must not change the result of the call.
--
-- A job's or a transaction's table has a `view`, which shows it with the uncommitted writes.
local deadlines = require "sediment.table.rules.deadlines"
local freshness = require "sediment.table.kv.freshness"
local ordered = require "sediment.table.shared.ordered"
local range = require "sediment.table.shared.range"

local probes = {}

local function is_live(tbl, key)
  if tbl.view then return tbl.view:find(key) ~= nil end
  local is_held, deadline = tbl.holds(tbl, key)
  return is_held and not (deadline and deadlines.has_passed(tbl, deadline))
end

local function first_live(tbl, bounds)
  local view = tbl.view
  if view then return ((tbl.ordered and view:range(bounds) or view:pairs(bounds.prefix))()) end
  if not tbl.ordered then return (tbl.iterate(tbl, bounds.prefix)()) end
  for key in range.keys(tbl, ordered.bounds(bounds)) do
    if is_live(tbl, key) then return key end
  end
end

local function update(tbl) return tbl.is_current and freshness.update(tbl) end

local function try(f, tbl, argument)
  local ok, result = pcall(f, tbl, argument)
  return ok and result or nil
end

---@param tbl table of stored keys, or a job's
---@param key string
---@return true?
function probes.has(tbl, key) return try(is_live, tbl, key) end

--- Returns the first key of an iteration.
---@param tbl table of stored keys, or a job's
---@param bounds sediment.range_options
---@return string?
function probes.first(tbl, bounds) return try(first_live, tbl, bounds) end

--- Brings a kv up to date, as a read would. This one may make a request.
---@param tbl table of stored keys, or a job's
function probes.update(tbl) try(update, tbl.real or tbl) end

return probes
