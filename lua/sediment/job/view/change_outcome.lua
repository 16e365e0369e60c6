-- Decides what becomes of a change of a row while any view of the job is being rebuilt. The view's
-- function has just been called for that row.
--
-- A change replaces the row's results even if the function has failed, because a revoked row must
-- not stay in the view (invariant 1). There are two exceptions: a change that cannot be computed
-- yet is deferred, and a tentative change can count as a visit.
local deferrals = require "sediment.job.view.deferrals"
local failed_edit = require "sediment.job.view.failed_edit"
local failures = require "sediment.job.view.failures"
local memo = require "sediment.job.view.memo"
local passes = require "sediment.job.view.passes"
local visit_outcome = require "sediment.job.view.visit_outcome"

local change_outcome = {}

-- ---- whether a failure is blamed on the edit ----

---@class sediment.view.failed_change
---@field is_update_of_joined_row boolean the record has written a row that the function looks up
---@field is_still_blamed boolean an earlier call for this row was blamed
---@field loses_result boolean the row has had a result, which this change removes
---@field is_before_pass boolean a full pass over the view is due, but has not begun

-- Say that the function looks up each order's customer, and fails for an order. If that order was
-- updated, or its customer deleted, the failure counts as bad data. But an update of the customer
-- reaches orders that nobody has touched, so the edit may be at fault.
---@param failed_change sediment.view.failed_change
local function is_blamed(failed_change)
  if not failed_change.is_update_of_joined_row then return false end
  if failed_change.is_still_blamed then return true end
  -- A pass blames a failure only if the order has a result to lose. If this change removes that
  -- result before the pass, the pass misses the faulty edit. So blame it now (invariant 2).
  return failed_change.loses_result and failed_change.is_before_pass
end

-- If the change comes from a joined row, `change.list` is the prefix of the list of that joined
-- row's dependents. The change is an update if the joined row still exists.
local function is_update_of_joined_row(view, change)
  local joined_name, joined_key = memo.parse_dependents(change.list)
  if not (joined_name and view.with[joined_name]) then return false end
  return view:has_joined_row(joined_name, joined_key)
end

---@return sediment.view.failed_change
local function describe_failed_change(view, change, old_facts)
  local had_group_or_entry = next(memo.result_keys(old_facts)) ~= nil
  return {
    is_update_of_joined_row = is_update_of_joined_row(view, change),
    is_still_blamed = failures.is_blamed(view, failures.of_row(change.id)),
    loses_result = had_group_or_entry or view:has_map_value(change.id),
    is_before_pass = passes.is_before_full_pass(view),
  }
end

-- ---- whether a change counts as a visit ----

-- A tentative change may be no change at all. So wherever the edit may be the reason for a lost
-- result, the row gets the protection of a visit.
local function counts_as_visit(view, change)
  if not (view.edit and change.cause == "tentative change") then return false end
  if view.call.failure then return true end
  -- Upstream views precede this view in the plan, and a failed edit can leave them without some
  -- rows. A call that has looked into one may then succeed with too few results. To be safe, this
  -- tests the view and all earlier views of the plan, not only those that the call has read.
  local may_have_looked_upstream = view.call.reads_views and view.call.lookup_count > 0
  return may_have_looked_upstream and failed_edit.is_in_view_or_earlier(view)
end

-- ---- writing ----

local function list_failure_in_edited_view(view, change, old_facts)
  local name, failure = failures.of_row(change.id), view.call.failure
  local failed_change = describe_failed_change(view, change, old_facts)
  if failed_change.loses_result then failures.note_lost_result(view) end
  if is_blamed(failed_change) then
    failures.blame(view, name, failure)
  else
    failures.set_bad_data(view, name, failure)
  end
end

--- Decides whether the change replaces the row's results, and returns:
---  * "keep": the row keeps its old results, because the change is deferred or counts as a visit.
---  * "replace": the caller must store the new results. This function has already updated the row's
---    entry in the lists of failures.
---@param view sediment.view
---@param change sediment.view.row_change
---@param old_facts string
---@return sediment.view.outcome
function change_outcome.handle(view, change, old_facts)
  if deferrals.is_needed(view, change) then
    deferrals.add(view, change)
    return "keep"
  end

  if counts_as_visit(view, change) then
    if visit_outcome.for_row(view, old_facts) == "keep" then return "keep" end
  end

  -- The results are replaced, so the lists of failures must match this call. `for_row` may have
  -- updated those lists already, but updating them again does no harm.
  local is_surely_edited = view.edit and not view.edit.is_assumed
  if view.call.failure and is_surely_edited then
    list_failure_in_edited_view(view, change, old_facts)
  else
    -- If the call has succeeded, `failure` is nil, and this ends the row's earlier failure.
    failures.set_bad_data(view, failures.of_row(change.id), view.call.failure)
  end
  return "replace"
end

return change_outcome
