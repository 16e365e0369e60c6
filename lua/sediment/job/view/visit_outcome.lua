-- Protects a view's rows from a mistaken edit. A visit has just computed new results for a row or a
-- group, and this file decides whether they replace the old ones (invariants 2 and 3).
--
-- The decision about blame comes first, and depends only on its argument. The functions of the
-- second part read the view. Only the third part writes.
local errors = require "sediment.base.errors"
local failed_edit = require "sediment.job.view.failed_edit"
local failures = require "sediment.job.view.failures"
local memo = require "sediment.job.view.memo"
local passes = require "sediment.job.view.passes"

local visit_outcome = {}

--- What the caller must do.
---@alias sediment.view.outcome
---| "keep" # leave the old results as they are
---| "replace"

--- The visit of a row or a group.
---@class sediment.view.visit
---@field name string as in failures.lua
---@field failure? string
---@field loses_result boolean the view has a result that the new results lack
---@field leaves_row_out? boolean the row loses a result, and would have no key in the view any more

-- ---- deciding ----

---@class sediment.view.failed_visit
---@field loses_result boolean
---@field is_still_blamed boolean an earlier call for this row or group was blamed
---@field is_in_replacement boolean the edit has given the view a new `from`, or has added it as an
--- input of an old view
---@field has_failed_before boolean it was bad data before the edit

--- Whether the failure of a visit is blamed on the edit. Any other failure counts as bad data.
---@param visit sediment.view.failed_visit
local function is_blamed(visit)
  if visit.loses_result or visit.is_still_blamed then return true end
  -- Say that an edit changes a view's `from` to a table with other keys. No failing row then has an
  -- old result to lose, although the view is about to lose all that it had. So in a replacement,
  -- each new failure is blamed.
  return visit.is_in_replacement and not visit.has_failed_before
end

-- ---- reading ----

-- If the edit has renamed the view, its earlier failures are in the memo of its old name. That name
-- is not known, so this tries each old memo that fits. A memo fits if its view had the same input,
-- or if that input may have been renamed too.
local function has_failed_before(view, name)
  for old_memo, old_input in pairs(view.job.old_memos) do
    local has_same_input = old_input == view.from.name
    local may_have_renamed_input = view.call.reads_views and not view.job.inputs[old_input]
    local may_be_same_view = has_same_input or may_have_renamed_input
    if may_be_same_view and errors.catch(old_memo.get, old_memo, memo.FAILED .. name) then
      return true
    end
  end
  return failures.is_bad_data(view, name)
end

---@return sediment.view.failed_visit
local function describe_failed_visit(view, visit)
  local is_in_replacement = view.edit.replacements[view] == true
  -- Earlier blame counts only in a view that has old results to protect.
  local is_old_view = view.last_build ~= nil
  return {
    loses_result = visit.loses_result,
    is_still_blamed = is_old_view and failures.is_blamed(view, visit.name),
    is_in_replacement = is_in_replacement,
    has_failed_before = is_in_replacement and has_failed_before(view, visit.name),
  }
end

-- A visit removes a result only in the last pass, and only if the edit has not failed.
local function must_postpone_removal(view)
  return passes.has_next_pass(view) or failed_edit.is_in_or_before(view)
end

-- Returns a fact for each entry or group that the row had before the call, and has no longer.
local function find_lost_facts(view, old_facts)
  local new_facts = view.ledger:results()
  if old_facts == new_facts or old_facts == "" then return "" end
  local lost, new_keys = {}, memo.result_keys(new_facts)
  for key in pairs(memo.result_keys(old_facts)) do
    if not new_keys[key] then table.insert(lost, memo.result_fact(key)) end
  end
  return table.concat(lost)
end

---@return sediment.view.visit
local function describe_row_visit(view, lost_facts)
  local call = view.call
  local visit = { name = failures.of_row(call.id), failure = call.failure, loses_result = false }
  -- A row may always move out of a group, so that does not count as a loss. Readers see only the
  -- groups, and each group is protected by its own visit.
  if view.has_groups and not call.failure then return visit end

  local _, has_entry = view.ledger:results()
  local has_new_map_value = view.kind == "map" and has_entry
  local loses_map_value = not has_new_map_value and view:has_map_value(call.id)
  visit.loses_result = lost_facts ~= "" or loses_map_value
  visit.leaves_row_out = visit.loses_result and not has_entry
  return visit
end

-- ---- writing ----

local function keep_until_next_pass(view)
  passes.request_next_pass(view)
  return "keep"
end

--- For a key that the view has, and that nothing accounts for. "replace" means removing it.
---@param view sediment.view
---@return sediment.view.outcome
function visit_outcome.handle_removal(view)
  if view.edit and must_postpone_removal(view) then return keep_until_next_pass(view) end
  return "replace"
end

local function handle_failure(view, visit)
  if not is_blamed(describe_failed_visit(view, visit)) then
    failures.set(view, visit.name, visit.failure)
    return "replace"
  end
  failures.blame(view, visit.name, visit.failure)
  return keep_until_next_pass(view)
end

--- For the visit of a row or a group in an edited view. It also lists or ends the failure.
---@param view sediment.view
---@param visit sediment.view.visit
---@return sediment.view.outcome
function visit_outcome.handle(view, visit)
  if visit.failure then return handle_failure(view, visit) end
  -- This comes first, because ending the last blamed failure also ends the failure of the edit.
  failures.set(view, visit.name, nil)
  if visit.loses_result then return visit_outcome.handle_removal(view) end
  return "replace"
end

-- A kept row has its old facts, and so depends only on the keys that the old function looked up.
-- The new function may have failed on the value of some other key. This makes the row depend on the
-- new keys as well, so that correcting one of them retries it.
local function save_lookups_of_failed_call(view)
  local new_facts = view.ledger:results()
  for prefix in pairs(memo.lists(new_facts)) do view:add_to_list(prefix, view.call.id, "") end
end

local function handle_edited_row(view, lost_facts)
  local visit = describe_row_visit(view, lost_facts)
  -- The edit may still fail on a later row, so this row must not be removed yet. Requesting another
  -- pass ensures that, because only the last pass removes results.
  if visit.leaves_row_out and not passes.has_tried_all_rows(view) then
    passes.request_next_pass(view)
  end
  local outcome = visit_outcome.handle(view, visit)
  if outcome == "keep" and visit.failure then save_lookups_of_failed_call(view) end
  return outcome
end

--- For the row of the last call, in any view that is being rebuilt.
---@param view sediment.view
---@param old_facts string
---@return sediment.view.outcome
function visit_outcome.handle_row(view, old_facts)
  local lost_facts = find_lost_facts(view, old_facts)
  if view.edit and handle_edited_row(view, lost_facts) == "keep" then return "keep" end
  if lost_facts ~= "" then view:add_former_facts(view.call.id, lost_facts) end
  return "replace"
end

return visit_outcome
