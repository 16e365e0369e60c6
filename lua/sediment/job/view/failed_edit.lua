-- Decides whether an edit has failed, from the failures that the memos list (invariant 2).
local failures = require "sediment.job.view.failures"
local memo = require "sediment.job.view.memo"

local failed_edit = {}

local ERROR = "%s\n  in view %s, %s %s\n  the changed script would remove this %s; " ..
  "correct the script or the data, go back to the old script, or accept that with --from earliest"

local function do_all_groups_fail(view)
  for key in view.memo:range(memo.GROUP) do
    if not failures.is_bad_data(view, failures.of_group(key)) then return false end
  end
  return true
end

-- Even if no failure is blamed, an edit fails if the failures leave nothing of the view, since the
-- script is then the likely cause. Something must have begun to fail since the edit, and one of
-- these must be true:
--
--  * The view is empty, and a failed change has removed a result since the edit.
--  * The view is empty, and some group fails.
--  * The view has groups, and all of them fail.
--  * No group fails, but all rows do.
local function fails_entirely(view)
  local new_failure = view.memo:get(memo.NEW_FAILURE)
  if not new_failure then return false end

  local is_empty = view.out:is_committed_empty()
  local has_lost_results = new_failure == memo.LOST
  if is_empty and has_lost_results then return true end

  local has_failing_group = view.memo:has_key_in(memo.FAILED .. failures.GROUP_PREFIX)
  if has_failing_group then return is_empty or do_all_groups_fail(view) end

  local failing_row_count = view.failure_count -- No group fails, so it counts only rows.
  local row_count = view.from.kv:count()
  return failing_row_count >= row_count
end

--- Whether the edit has failed in this view.
---@param view sediment.view
---@return boolean
function failed_edit.is_in_view(view)
  if not view.edit or view.failure_count == 0 then return false end
  return view.blamed_count > 0 or fails_entirely(view)
end

-- Returns the first view, up to `last` in the plan's order, in which the edit has failed.
local function find_up_to(last)
  for _, view in ipairs(last.job.views) do
    if failed_edit.is_in_view(view) then return view end
    if view == last then return nil end
  end
end

--- Whether the edit has failed in this view, or in one that precedes it in the plan.
---@param view sediment.view
---@return boolean
function failed_edit.is_in_view_or_earlier(view) return find_up_to(view) ~= nil end

--- Returns the job's error if an edit has failed. Call it when the failures are committed.
---@param job sediment.view.job
---@return string?
function failed_edit.describe(job)
  local view = find_up_to(job.views[#job.views])
  if not view then return nil end
  -- The error shows the first blamed failure, or else the first of any failures.
  local next_failure = view.memo:range(view.blamed_count > 0 and memo.BLAMED or memo.FAILED)
  local name, message = next_failure() -- The name is "row/KEY" or "group/KEY".
  local what, key = failures.parse(name or "")
  if not what then memo.fail() end -- Only a corrupt memo has no valid name here.
  local shown_key = failures.show_key(key):gsub("%c", "?")
  return ERROR:format(message, view.name, what, shown_key, what)
end

return failed_edit
