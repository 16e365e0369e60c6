-- The checks that follow a read of a view. Its job sets the status before it removes the results of
-- a failing row, so a read that has missed them always finds that status afterward.
local errors = require "sediment.base.errors"
local view_status = require "sediment.table.view_status"

local view_reads = {}

--- Raises if the read that has just ended could be wrong.
---@param tbl table any state table
---@param key? string|number if that is the only key that it has read
function view_reads.confirm(tbl, key)
  if not (tbl.is_view or tbl.may_become_view) then return end
  if not tbl.log.view_may_fail(tbl.topic) then return end
  view_status.note(tbl)
  view_status.check(tbl, key)
end

--- The same, and returns the results of that read.
---@param tbl table
---@param key? string|number
---@return any ...
function view_reads.confirmed(tbl, key, ...)
  view_reads.confirm(tbl, key)
  return ...
end

--- Makes a loop raise if the view begins to fail during it.
---@param tbl table
---@param iterator fun(): string?, any
---@return fun(): string?, any
function view_reads.each_step(tbl, iterator)
  view_reads.confirm(tbl)
  if not tbl.is_view then return iterator end
  return function()
    local key, value = iterator()
    view_reads.confirm(tbl)
    return key, value
  end
end

--- A cheap test for transactions. If it is false, `problem` would find nothing.
---@param tbl table
---@return boolean
function view_reads.may_fail(tbl)
  local may_fail = tbl.log.view_may_fail
  return may_fail ~= nil and may_fail(tbl.topic)
end

--- Returns the error that ends a transaction, if any. Call it once the table has been updated.
---@param tbl table
---@param key? string
---@return string? message, string? code
function view_reads.problem(tbl, key)
  if not view_reads.may_fail(tbl) then return nil end
  local _, message, code = errors.catch(view_status.check, tbl, key)
  return message, code
end

return view_reads
