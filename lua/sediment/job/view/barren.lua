-- Keeps a rebuild that skips every `emit`, as after the typo `p.tema`, from emptying a view.
--
-- While a rebuild of a view that had results has not got one yet, the memo's key BARREN has one of
-- these states:
--
--   untried   No row with results has skipped its `emit` yet.
--   held      Some have, and they have kept their old results.
--   failed    The rebuild has visited all rows. Every read raises.
--   refuted   A row has given a result after all, so the rows that were held need another visit.
local memo = require "sediment.job.view.memo"

local barren = {}

local FAILED = "view %s fails: its rebuild has got no result, because each emit had a nil"

local function set_state(view, state)
  view.barren = state
  view.memo:set(memo.BARREN, state)
end

--- Call it when a rebuild begins. Only an edit can have a typo, and a second edit confirms that the
--- view is meant to be empty.
---@param view sediment.view
---@param is_new_script boolean the last rebuild has begun with another one
function barren.begin(view, is_new_script)
  if view.barren == "failed" then return set_state(view, not is_new_script and "held" or nil) end
  local is_guarded = view.is_edited and view.kind ~= "map" and not view.out:is_committed_empty()
  set_state(view, is_guarded and "untried" or nil)
end

--- Call it after each call of the view's function while `view.barren` is set. Returns whether the
--- row is held.
---@param view sediment.view
---@param cause sediment.view.cause
---@return boolean
function barren.note_call(view, cause)
  if view.barren == "refuted" then return false end
  local has_emitted, has_skipped = view.ledger:emits()
  if has_emitted then
    set_state(view, view.barren ~= "untried" and "refuted" or nil)
    return false
  end
  local is_held = cause == "visit" and has_skipped and not view.call.failure
    and view:has_results(view.call.id)
  if is_held and view.barren == "untried" then set_state(view, "held") end
  return is_held
end

--- Whether it is still open if the edit is a typo. A change that would take a row's results away by
--- skipping its `emit` then has to wait, or readers would see the view shrink.
---@param view sediment.view
---@return boolean
function barren.is_undecided(view) return view.barren == "untried" or view.barren == "held" end

--- Call it at the end of the phase `rows`.
---@param view sediment.view
function barren.end_rows(view)
  if view.barren == "untried" then set_state(view, nil) end
  if view.barren ~= "held" then return end
  set_state(view, "failed")
  view.job.run.notify(FAILED:format(view.name), "warning", "failing_row")
end

--- Returns whether the view's rows must be visited again. The caller must then see to that.
---@param view sediment.view
---@return boolean
function barren.take_refutation(view)
  if view.barren ~= "refuted" then return false end
  set_state(view, nil)
  return true
end

--- Returns the error that every read of the view raises.
---@param view sediment.view
---@return string?
function barren.error_of(view)
  return view.barren == "failed" and FAILED:format(view.name) or nil
end

return barren
