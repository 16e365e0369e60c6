-- Checks that a repair would not empty a view.
--
-- A repair, which `--from earliest` asks for, accepts failing rows and removes their results. But a
-- script that calls `ngx`, for example, fails on every row when `sediment run` runs it. So the job
-- first tries the rows, without writing, until one of them has a result.
--
-- If none has, failures are the reason, with one exception. The view is empty on purpose if the
-- function has succeeded for some row, and all failures were already known.
local budget = require "sediment.job.view.budget"
local errors = require "sediment.base.errors"
local failures = require "sediment.job.view.failures"
local group_value = require "sediment.job.view.group_value"
local memo = require "sediment.job.view.memo"
local versions = require "sediment.job.view.versions"

local repair = {}

local WOULD_EMPTY = "%s\n  in view %s\n  no row has a result, so this start would empty " ..
  "a view; nothing was changed"

--- The progress of trying one view's rows, which can take several runs.
---@class sediment.view.trial
---@field after? string the last row that was tried
---@field group_failures table<string, string> by the key of each group that `reduce` fails on
---@field new_failure? string the first *new* failure. A row's failure is new unless the memo lists
--- it as bad data. A failure of `reduce` always counts as new
---@field last_failure? string the last failure of a row, new or old
---@field has_success boolean the function has returned for some row, although without a result

-- Returns "result" if some group of the last call would have a value. A failed call has no groups.
--
-- A failure of `reduce` counts as new even if the memo lists it. Its row has succeeded, so a view
-- whose `reduce` always fails would otherwise seem empty on purpose.
local function try_groups(view, trial, facts)
  for key in pairs(memo.result_keys(facts)) do
    if not view.reduce then return "result" end -- Without `reduce`, each group is a result.
    -- Given a list, `results` also returns the values that the last call has added to it.
    local _, _, row_values = view.ledger:results(memo.members(key))
    local failure = trial.group_failures[key] or group_value.try_reduce(view, key, row_values)
    if not failure then return "result" end
    trial.group_failures[key] = failure
    trial.new_failure = trial.new_failure or failure
  end
  return "none"
end

---@return "result"|"none"
local function try_row(view, trial, id)
  view.call:run(id, view.from:read(id))
  local facts, has_own_key = view.ledger:results()
  if has_own_key or try_groups(view, trial, facts) == "result" then return "result" end

  local failure = view.call.failure
  if failure then
    local is_new = not failures.is_bad_data(view, failures.of_row(id))
    if is_new then trial.new_failure = trial.new_failure or failure end
    trial.last_failure = failure
  else
    trial.has_success = true
  end
  return "none"
end

-- Returns a failure if the view would be empty because of failures, and otherwise nil.
local function find_failure_that_empties(view, trial)
  for id in view.from.kv:range { after = trial.after } do
    if try_row(view, trial, id) == "result" then return nil end
    trial.after = id
    budget.end_run_if_late(view.job)
  end
  -- No row has a result. A new failure may be the reason for that.
  if trial.new_failure then return trial.new_failure end
  -- All failures are old ones. If the function has also succeeded for some row, it works, and the
  -- view is empty on purpose.
  if trial.has_success then return nil end
  return trial.last_failure
end

-- Whether this view, or any view that reads it directly or indirectly, has rows.
local function has_rows_to_lose(view)
  local input = view.job.inputs[view.name]
  for _, reader in ipairs(input and input.readers or {}) do
    if has_rows_to_lose(reader) then return true end
  end
  return not view.out:is_committed_empty()
end

-- Whether a view has the results of the present script.
local function has_results_of_this_script(view)
  local was_built = view.memo:get(memo.VERSION) ~= nil
  if not was_built or versions.has_new_script(view.job) then return false end
  local is_current = not view.phases
  -- A map whose edit has failed is not current, but it has the new value of each row that succeeds.
  local is_map_with_failed_edit = view.kind == "map" and view.blamed_count > 0
  return is_current or is_map_with_failed_edit
end

local function has_script_computed_all_upstream(view)
  for _, upstream in ipairs(view.upstream) do
    if not has_results_of_this_script(upstream) then return false end
  end
  return true
end

local function are_all_upstream_repairable(repairable, view)
  for _, upstream in ipairs(view.upstream) do
    if not repairable[upstream] then return false end
  end
  return true
end

--- Raises if a repair would empty a view. Otherwise it returns the views that may be repaired.
---@param job sediment.view.job
---@return table<sediment.view, boolean>
function repair.find_repairable_views(job)
  local options, repairable = job.run.options, {}
  -- The options are passed from run to run, so a long trial resumes. Views are opened anew in each
  -- run, so each trial is stored by its view's place in the plan.
  local trials = options.repair_progress or {}
  options.repair_progress = trials

  -- Each view has one of three outcomes:
  --  * No failure would empty it. It is repaired, if all of its upstream views are.
  --  * A failure would empty it, and this script has computed all of its upstream views, if it has
  --    any. The script is then at fault, so the start fails.
  --  * A failure would empty it, but may be caused by an old script's rows in an upstream view.
  --    The view and its readers get an ordinary rebuild instead, which keeps their results if they
  --    still fail on the new rows.
  for i, view in ipairs(job.views) do
    trials[i] = trials[i] or { group_failures = {}, has_success = false }
    local failure = has_rows_to_lose(view) and find_failure_that_empties(view, trials[i])
    if failure and has_script_computed_all_upstream(view) then
      job.run.has_lasting_failure = true -- Another run would only fail again.
      errors.fail("script", WOULD_EMPTY, failure, view.name)
    end
    repairable[view] = not failure and are_all_upstream_repairable(repairable, view)
  end
  return repairable
end

return repair
