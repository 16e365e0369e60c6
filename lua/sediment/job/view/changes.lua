-- Passes the change of an input's key to the rows that it affects: the row with that key, and the
-- rows whose function has looked it up. The memo lists the latter. A long list, and any list of
-- work that has to wait, is left to a scan, whose slices this file also takes.
local blank = require "sediment.job.view.blank"
local budget = require "sediment.job.view.budget"
local extensions = require "sediment.job.view.extensions"
local groups = require "sediment.job.view.groups"
local memo = require "sediment.job.view.memo"
local pages = require "sediment.job.view.pages"
local passes = require "sediment.job.view.passes"
local rows = require "sediment.job.view.rows"
local scans = require "sediment.job.view.scans"
local tuple = require "sediment.format.tuple"

local changes = {}

local LIST_KEYS_MAX = 100 -- The rest of a list is left to a scan, so that records need not wait.

--- A key of an input has been written.
---@class sediment.view.input_change
---@field input sediment.view.input
---@field key string
---@field cause sediment.view.cause
---@field may_be_visit? boolean the input is a view, and one of its visits may have written the key

-- ---- what each list of the memo means ----

-- rebuild.lua begins a scan of the list FORMER at two moments. After this view's repair has
-- refilled its memo, the scan looks for rows that were deleted while the repair ignored changes, so
-- that the view's readers drop them too. Once all views are current, the scan only deletes the
-- list.
local function handle_former_facts(view, id)
  if view.job.is_building then return rows.apply_missed_deletion(view, id) end
  view.memo:set(memo.FORMER .. id, nil)
end

local function publish_mixed_group(view, key, cause)
  view.memo:set(memo.MIXED .. key, nil)
  groups.publish(view, key, cause)
end

-- A current reader gets the change both from this list and from the view's record, which is safe.
local function pass_to_unfinished_readers(view, key, cause)
  local job = view.job
  if view.has_unfinished_reader then
    changes.apply(job, { input = job.inputs[view.name], key = key, cause = cause })
  end
  job.pace()
  view.memo:set(memo.CHANGED .. key, nil)
end

-- What to do with each key of a list. The other lists, DEPENDENTS and DEFERRED, name rows that must
-- be computed again.
---@type table<string, fun(view: sediment.view, suffix: string, cause: sediment.view.cause)>
local LIST_HANDLERS = {
  [memo.FAILED] = rows.retry,
  [memo.ROW] = rows.apply_missed_deletion, -- If a start has skipped records, any row may be gone.
  [memo.FORMER] = handle_former_facts,
  [memo.MIXED] = publish_mixed_group,
  [memo.CHANGED] = pass_to_unfinished_readers,
}

local function handle_listed_key(view, prefix, suffix, cause)
  -- A key that is listed as tentative overrides the cause of its scan.
  if view.job.is_building and view.memo:get(prefix .. suffix) == memo.TENTATIVE then
    cause = "tentative change"
  end
  local handle = LIST_HANDLERS[prefix]
  if handle then return handle(view, suffix, cause) end
  rows.change(view, { id = suffix, cause = cause, list = prefix })
end

-- Handles a short list at once, and leaves a long one to a scan.
local function handle_list(view, prefix, cause)
  -- A running scan may be beyond some of the affected rows, so this schedules its second run.
  if view.scans[prefix] then return scans.add(view, prefix, cause) end
  local count = 0
  for suffix in view.memo:range(prefix) do
    count = count + 1
    if count > LIST_KEYS_MAX or not budget.ask_to_continue(view.job) then
      return scans.add(view, prefix, cause)
    end
    handle_listed_key(view, prefix, suffix, cause)
  end
end

--- Call it at each start (invariant 6). A pass that is yet to visit the rows retries them itself.
---@param view sediment.view
function changes.retry_failures(view)
  if passes.is_before_full_pass(view) or passes.is_repairing(view) then return end
  handle_list(view, memo.FAILED, "change")
end

--- Takes the next slice of a scan.
---@param scan sediment.view.scan
function changes.take_slice(scan)
  local view, prefix = scan.view, scan.prefix
  -- groups.publish_due leaves a single group to a scan if the commit has no room for it. The prefix
  -- of such a scan is the whole key of that group in the memo.
  if memo.has_prefix(prefix, memo.GROUP) then
    groups.publish(view, prefix:sub(#memo.GROUP + 1), scan.cause)
    return scans.advance(scan, nil)
  end
  local range = { kv = view.memo.kv, prefix = prefix, after = scan.after }
  local after = pages.visit_keys(view, range, function(_, suffix)
    handle_listed_key(view, prefix, suffix, scan.cause)
  end)
  scans.advance(scan, after)
end

-- ---- changes ----

--- Updates one view that reads the input.
---@param view sediment.view
---@param change sediment.view.input_change
function changes.apply_to_view(view, change)
  local input, key = change.input, change.key
  if view.is_blank then blank.finish(view) end -- A change reads the memo, as a blank view cannot.
  if view.from == input then rows.change(view, { id = key, cause = change.cause }) end
  if not view.with[input.name] then return end

  -- A row that has called `first` or `last` depends on the leading parts of the key.
  local may_use_first_or_last = extensions.may_be_in_memo(view)
  local looked_up_keys = may_use_first_or_last and tuple.prefixes(key) or { key }
  for _, looked_up in ipairs(looked_up_keys) do
    handle_list(view, memo.dependents(input.name, looked_up), change.cause)
  end
end

-- Whether the view's pass will cover the change anyway.
local function is_left_to_pass(view, change)
  -- A blank view that has visited no row yet will read the row's new value in its pass.
  if view.is_blank and not blank.is_filling(view) then return true end
  -- So will a repair that is still emptying the memo.
  if view.state.ignores_changes then return true end
  return change.may_be_visit and passes.is_before_full_pass(view) -- invariant 4
end

--- Updates all views that read the input.
---@param job sediment.view.job
---@param change sediment.view.input_change
function changes.apply(job, change)
  for _, view in ipairs(change.input.readers) do
    budget.make_room(job)
    if not is_left_to_pass(view, change) then changes.apply_to_view(view, change) end
  end
end

return changes
