-- Makes a view agree with the current value of one row of its input, by a change or by a visit.
-- Both call the view's function and replace the row's results, so repeating either is safe.
local change_outcome = require "sediment.job.view.change_outcome"
local failures = require "sediment.job.view.failures"
local groups = require "sediment.job.view.groups"
local ledger = require "sediment.job.view.ledger"
local memo = require "sediment.job.view.memo"
local summary = require "sediment.job.view.summary"
local visit_outcome = require "sediment.job.view.visit_outcome"

local rows = {}

--- Why the job computes a row or a group; README.md defines the terms.
---@alias sediment.view.cause "visit"|"change"|"tentative change"

---@class sediment.view.row_change
---@field id string
---@field cause sediment.view.cause
---@field list? string the list of the memo in which the job has found the row; nil if the row's own
--- record has caused the change

local function store_call(view, publisher)
  local call = view.call
  if call.failure or view.failure_count > 0 then
    failures.set(view, failures.of_row(call.id), call.failure)
  end
  ledger.store_results(view, publisher)
end

-- ---- changes ----

-- Returns each key of the view that the row has now, or has had with any version of the script.
local function find_all_keys(view, id, old_facts, new_facts)
  local former_facts = view.memo:get(memo.FORMER .. id) or ""
  local keys = memo.result_keys(old_facts .. new_facts .. former_facts)
  if view.may_have_map_values then keys[id] = true end
  return keys
end

-- During a rebuild, a visit may have read the row's new value before its record arrived, and the
-- change then computes the same results. But that visit has published no group and told no reader.
-- So a change goes to all of the row's keys, whether or not its results differ.
local function update_all_keys(view, change, old_facts)
  local new_facts = view.ledger:results()
  local new_keys = memo.result_keys(new_facts)
  local group_change = { cause = change.cause, is_in_some_group = next(new_keys) ~= nil }
  for key in pairs(find_all_keys(view, change.id, old_facts, new_facts)) do
    if view.has_groups then
      groups.note_change(view, key, group_change)
    else
      local is_stray = not (new_keys[key] or view:accounts_for(key))
      if is_stray then view.out:set(key, nil) end
      change_outcome.note_for_readers(view, key, change.cause)
    end
  end
end

-- readiness.lua needs to know whether an empty view is empty on purpose, or only by failures.
local function note_if_idle(view)
  local is_idle = not view.call.failure and not ledger.has_results(view)
  if is_idle then view.has_idle_change = true end
end

---@param view sediment.view
---@param change sediment.view.row_change
function rows.change(view, change)
  local text = view.from:read(change.id)
  view.call:run(change.id, text)
  if text and not view.is_ready then note_if_idle(view) end
  if not view.job.is_building then return store_call(view, "commit") end

  local old_facts = view:saved_facts(change.id)
  if change_outcome.handle(view, change, old_facts) == "keep" then return end
  ledger.store_results(view, "commit")
  update_all_keys(view, change, old_facts)
end

--- After an edit, the input can lack a row of the memo for two reasons. The edit may have changed
--- `from` or the view that it names, and visits then protect the row's results. Or the row was
--- deleted, and the job has skipped that record. This handles the second case, by applying the
--- deletion as a change.
---@param view sediment.view
---@param id string
function rows.apply_missed_deletion(view, id)
  local job, name = view.job, view.from.name
  if not job.edit then return end
  local has_new_input = view.last_build and view.last_build.from ~= name
  local reads_view = job.by_name[name] -- The edit may have changed that view's keys.
  if has_new_input or reads_view or view.from:read(id) then return end
  rows.change(view, { id = id, cause = "change" })
end

-- ---- visits ----

local function finish_visit(view, publisher)
  local may_have_old_results = not view.is_blank
  if may_have_old_results then
    local outcome = visit_outcome.handle_row(view, view:saved_facts(view.call.id))
    if outcome == "keep" then return end
  end
  store_call(view, publisher)
end

--- Visits a row. In two cases that counts as a change instead: if the row has a deferred change
--- waiting, and if no view is being rebuilt, as when the job retries a failure at its start.
---@param view sediment.view
---@param id string
---@param publisher sediment.view.publisher
function rows.visit(view, id, publisher)
  local deferred = view.scans[memo.DEFERRED] and view.memo:get(memo.DEFERRED .. id)
  if deferred or not view.job.is_building then
    local cause = deferred == memo.TENTATIVE and "tentative change" or "change"
    return rows.change(view, { id = id, cause = cause })
  end
  view.call:run(id, view.from:read(id))
  finish_visit(view, publisher)
end

-- Whether the loop of Call:run_page can begin with this row. It needs the row's value, and it knows
-- nothing of deferred changes, of schemas, or of the results of another kind of view.
local function can_run_page(view, text)
  local has_new_kind = view.last_build and view.last_build.kind ~= view.kind
  local fetches_schemas = view.from.format and view.from.format.fetch
  return text and not (has_new_kind or fetches_schemas or view.scans[memo.DEFERRED])
end

local function visit_some(view, page, first, length)
  if not can_run_page(view, page[first + 1]) then
    rows.visit(view, page[first], "pass")
    return first
  end
  local last, outcome = view.call:run_page(page, first, length)
  if outcome == "unstored" then finish_visit(view, "pass") end
  return last
end

--- For the phase `rows`. Visits the row at index `first` of a page, and maybe some later ones.
---@param view sediment.view
---@param page sediment.view.page
---@param first integer
---@param length integer
---@return integer last the index of the last one
function rows.visit_page(view, page, first, length)
  summary.begin_counting(view)
  local last = visit_some(view, page, first, length)
  local row_count = math.floor((last - first) / 2) + 1
  summary.end_counting(view, row_count)
  view.rows_done = view.rows_done + row_count
  view.job.rows = view.job.rows + row_count
  return last
end

--- Computes a failing row or group again.
---@param view sediment.view
---@param suffix string of a key with the prefix memo.FAILED
function rows.retry(view, suffix)
  local what, key = failures.parse(suffix)
  if what == "row" then return rows.visit(view, key, "commit") end
  if what == "group" then return groups.publish(view, key, "visit") end
  failures.set(view, suffix, nil) -- No release writes such a key.
end

return rows
