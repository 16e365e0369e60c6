-- Decides what becomes of a change of a row while any view of the job is being rebuilt. The view's
-- function has just been called for that row.
--
-- A change replaces the results even if the function has failed, because a revoked row must not
-- stay in the view (invariant 1). There are two exceptions: a change that cannot be computed yet is
-- deferred (invariant 5), and a tentative change can count as a visit.
--
-- The decisions come first, and depend only on their argument. The functions of the second part
-- read the view to fill those arguments. Only the third part writes.
local failed_edit = require "sediment.job.view.failed_edit"
local failures = require "sediment.job.view.failures"
local ledger = require "sediment.job.view.ledger"
local memo = require "sediment.job.view.memo"
local passes = require "sediment.job.view.passes"
local scans = require "sediment.job.view.scans"
local visit_outcome = require "sediment.job.view.visit_outcome"

local change_outcome = {}

-- ---- deciding ----

--- A change whose function has read a view that is being rebuilt.
---@class sediment.view.early_change
---@field is_joined_deletion boolean the record has deleted a row that the function looks up
---@field has_failed boolean
---@field has_gap boolean a busy view is new, or lacks a key that the function has looked up
---@field has_results boolean
---@field reads_other_busy_view boolean it has read a busy view besides the one whose key was
--- written

--- Whether a change must wait until the busy views are rebuilt. Such a view can lack a key or have
--- a value of the old script, so a failure or a missing result proves nothing yet.
---@param change sediment.view.early_change
local function must_defer(change)
  if change.is_joined_deletion then return false end
  if change.has_failed or change.has_gap then return true end
  if change.has_results then return false end
  return change.reads_other_busy_view
end

---@class sediment.view.failed_change
---@field is_joined_update boolean the record has written a row that the function looks up
---@field is_still_blamed boolean an earlier call for this row was blamed
---@field loses_result boolean
---@field is_before_pass boolean the next pass over the view has not begun

--- Whether the failure of a change is blamed on the edit (invariant 2).
---@param change sediment.view.failed_change
local function is_blamed(change)
  -- A row that fails on its own update, or on the deletion of a joined row, counts as bad data.
  if not change.is_joined_update then return false end
  if change.is_still_blamed then return true end
  -- A visit is blamed only if it would lose a result. This change removes the result before the
  -- visit, so the failure is blamed now, or the edit would never be found to fail.
  return change.loses_result and change.is_before_pass
end

-- ---- reading ----

local function has_read_busy_view_besides(view, other)
  for busy_view in pairs(view.call.busy_views) do
    if busy_view ~= other then return true end
  end
  return false
end

local function is_joined_deletion(view, change)
  local joined_name, joined_key = memo.parse_dependents(change.list)
  if not view.with[joined_name] or change.cause == "tentative change" then return false end
  -- Say that an edit renames a view's keys from "a" to "A", and makes this function look up "A".
  -- The key "a" then disappears, although no row was deleted. So a view's key counts only if the
  -- function still looks it up.
  local new_facts = view.ledger:results()
  local is_still_looked_up = memo.lists(new_facts)[change.list]
  if view.job.by_name[joined_name] and not is_still_looked_up then return false end
  return not view:has_joined_row(joined_name, joined_key)
end

---@return sediment.view.early_change
local function describe_early_change(view, change)
  local written_name = memo.parse_dependents(change.list) or view.from.name
  return {
    is_joined_deletion = is_joined_deletion(view, change),
    has_failed = view.call.failure ~= nil,
    has_gap = view.call.has_gap,
    has_results = ledger.has_results(view),
    reads_other_busy_view = has_read_busy_view_besides(view, view.job.by_name[written_name]),
  }
end

---@return sediment.view.failed_change
local function describe_failed_change(view, change, old_facts)
  local joined_name, joined_key = memo.parse_dependents(change.list)
  local had_group_or_entry = next(memo.result_keys(old_facts)) ~= nil
  local is_joined = view.with[joined_name] ~= nil
  return {
    is_joined_update = is_joined and view:has_joined_row(joined_name, joined_key),
    is_still_blamed = failures.is_blamed(view, failures.of_row(change.id)),
    loses_result = had_group_or_entry or view:has_map_value(change.id),
    is_before_pass = passes.is_before_full_pass(view),
  }
end

-- A tentative change counts as a visit wherever the edit may have failed on its row.
local function counts_as_visit(view, change)
  if not (view.edit and change.cause == "tentative change") then return false end
  if view.call.failure then return true end
  -- A lookup in a view in which the edit has failed raises no error; it only finds nothing.
  local may_have_joined_view = view.call.reads_views and view.call.lookup_count > 0
  return may_have_joined_view and failed_edit.is_in_or_before(view)
end

-- ---- writing ----

local function defer(view, change)
  -- A key that is listed as certain stays so. The row is therefore first listed as tentative, and
  -- scans.add_key then makes it certain if this change is.
  view:add_to_list(memo.DEFERRED, change.id, memo.TENTATIVE)
  scans.add_key(view, memo.DEFERRED, change.id, change.cause)
end

local function list_failure_in_edited_view(view, change, old_facts)
  local failed_change = describe_failed_change(view, change, old_facts)
  -- failed_edit.lua reads this key. The edit also fails if such losses leave the view empty.
  if failed_change.loses_result then view.memo:set(memo.NEW_FAILURE, memo.LOST) end
  local list_failure = is_blamed(failed_change) and failures.blame or failures.set
  list_failure(view, failures.of_row(change.id), view.call.failure)
end

--- Unless the outcome is "keep", this also lists or ends the row's failure.
---@param view sediment.view
---@param change sediment.view.row_change
---@param old_facts string
---@return sediment.view.outcome
function change_outcome.handle(view, change, old_facts)
  local call = view.call
  if call.busy_views and must_defer(describe_early_change(view, change)) then
    defer(view, change)
    return "keep"
  end

  if counts_as_visit(view, change) then
    if visit_outcome.handle_row(view, old_facts) == "keep" then return "keep" end
  end

  if call.failure and view.edit and not view.edit.is_assumed then
    list_failure_in_edited_view(view, change, old_facts)
  else
    failures.set(view, failures.of_row(change.id), call.failure)
  end
  return "replace"
end

--- Saves that a change has reached a key of the view. A reader that is yet to be rebuilt ignores
--- the view's records, and gets its changes from this list instead (invariant 4).
---@param view sediment.view
---@param key string
---@param cause sediment.view.cause
function change_outcome.note_for_readers(view, key, cause)
  local job = view.job
  if not view.has_unbuilt_reader then return end
  -- In a job's first build the readers are still empty, so they have no results to update. Each of
  -- these three fields shows that an earlier build has ended.
  local is_past_first_build = job.was_complete or job.edit or job.has_all_records
  if is_past_first_build then scans.add_key(view, memo.CHANGED, key, cause) end
end

return change_outcome
