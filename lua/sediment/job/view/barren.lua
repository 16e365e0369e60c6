-- Keeps a rebuild that skips every `emit`, as after the typo `p.tema`, from emptying a view.
--
-- While a rebuild of a view that had results has not got one yet, the memo's key BARREN has one of
-- these states:
--
--   untried   No row has skipped an `emit` yet.
--   held      Some have, and they have kept their old results.
--   failed    The rebuild has visited all rows. Every read raises.
--   refuted   A row has given a result after all, so the rows that were held need another visit.
local memo = require "sediment.job.view.memo"
local passes = require "sediment.job.view.passes"

local barren = {}

local FAILED = "view %s fails: its rebuild has got no result, because each emit had a nil or failed"

local function set_state(view, state)
  view.barren = state
  view.memo:set(memo.BARREN, state)
end

--- Call it when a rebuild begins. A second edit confirms that the view is meant to be empty.
---@param view sediment.view
---@param is_new_script boolean
function barren.begin(view, is_new_script)
  local has_failed = view.barren == "failed"
  local is_guarded = not view.out:is_committed_empty()
  if has_failed then is_guarded = not is_new_script end
  set_state(view, view.kind ~= "map" and is_guarded and "untried" or nil)
end

-- Whether the memo does not say which rows had results, so that `on_error = "skip"` would hide a
-- typo. A repair has emptied the memo, and the facts of a map never list its values.
local function has_unlisted_results(view)
  local was_map = view.last_build ~= nil and view.last_build.kind == "map"
  return was_map or passes.is_repairing(view)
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
  local is_hidden_failure = view.call.failure and view.skips and has_unlisted_results(view)
  local is_held = cause == "visit" and (has_skipped or is_hidden_failure)
  if is_held and view.barren == "untried" then set_state(view, "held") end
  return is_held and not view.call.failure or false
end

--- Call it at the end of the phase `rows`.
---@param view sediment.view
function barren.end_rows(view)
  if view.barren == "untried" then set_state(view, nil) end
  if view.barren == "held" then set_state(view, "failed") end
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
