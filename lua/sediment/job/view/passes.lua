-- Says where a view is in its rebuild.
--
-- `view.phases` lists the phases that are left, separated by spaces, as the memo saves them. The
-- first is the current one, and rebuild.lua says what each does. The list can hold the rest of one
-- pass, followed by another full pass.
local memo = require "sediment.job.view.memo"

local passes = {}

--- The first build of an empty view.
passes.FIRST = "rows groups"

--- The first build of an empty `sum` or `collect`. It also looks for strays: if a change publishes
--- a group and a visit then empties it, the memo no longer has that group, so the phase `groups`
--- cannot remove it from the view.
passes.FIRST_WITH_GROUPS = "rows groups strays"

--- The usual rebuild. The phase `failed` comes last because it rarely writes to the view. The job
--- has then read all of the view's records by the end of the pass, and reports no lag.
passes.FULL = "rows deleted groups strays failed"

--- A repair. Its phase `memo` empties the memo.
passes.REPAIR = "memo rows groups strays failed"

--- The rest of a repair, after the phase `memo`. Its phase `rows` fills the memo again.
passes.REFILL = "rows groups strays failed"

--- Whether a repair has yet to fill the memo, so that it cannot be trusted.
---@param view sediment.view
---@return boolean
function passes.is_repairing(view)
  return view.phases == passes.REPAIR or view.phases == passes.REFILL
end

--- Whether a full pass is next, and has not visited a row yet.
---@param view sediment.view
---@return boolean
function passes.is_before_full_pass(view) return view.phases == passes.FULL and not view.after end

--- Whether a full pass follows the current one.
---@param view sediment.view
---@return boolean
function passes.has_next_pass(view) return view.phases:find(" " .. passes.FULL, 1, true) ~= nil end

--- Whether the present script, after an edit, has been called for all rows of the view.
---@param view sediment.view
---@return boolean
function passes.has_tried_all_rows(view)
  return view.memo:get(memo.TRIED) == view.job.plan.code
end

--- Whether a group can still have values of the old script, which this pass is about to replace.
---@param view sediment.view
---@return boolean
function passes.has_mixed_groups(view)
  if not (view.edit and view.state.is_busy) then return false end
  if not passes.has_tried_all_rows(view) then return true end
  return view.phases:find "^deleted" ~= nil -- Deleted rows keep their values until this ends.
end

--- Makes sure that a full pass will visit all rows once more.
---@param view sediment.view
function passes.request_next_pass(view)
  if passes.is_before_full_pass(view) or passes.has_next_pass(view) then return end
  view.phases = view.phases .. " " .. passes.FULL
  view.memo:set(memo.PHASES, view.phases)
end

return passes
