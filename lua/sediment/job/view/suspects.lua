-- The rows and groups that the job must compute once more before it tells readers of a failure.
--
-- Between consistent commits, a function can fail only because another view lags behind, or because
-- it has read half of a transaction. So such a row keeps its results, and becomes a *suspect*. If
-- it succeeds in a later call, readers notice nothing. Otherwise confirmation.lua confirms it.
--
-- `view.suspects` has the serial of the commit in which each has become one. The memo's list
-- SUSPECT has the cause, which decides whether a confirmed failure removes the results.
local memo = require "sediment.job.view.memo"

local suspects = {}

---@param view sediment.view
function suspects.load(view)
  view.suspects, view.suspect_count, view.suspects_since = {}, 0, nil
  view.postponed = {}
  for key in view.memo.kv:range { prefix = memo.SUSPECT } do
    view.suspects[key:sub(#memo.SUSPECT + 1)] = 0
    view.suspect_count, view.suspects_since = view.suspect_count + 1, 0
    view.job.pace()
  end
end

--- Adds a suspect without saving it, for a caller that finds it again in each run.
---@param view sediment.view
---@param name string
function suspects.add_unsaved(view, name)
  if view.suspects[name] then return end
  local serial = view.job.run.storage.serial + 1
  view.suspects[name], view.suspect_count = serial, view.suspect_count + 1
  view.suspects_since = view.suspects_since or serial
end

---@param view sediment.view
---@param name string
---@return sediment.view.cause
function suspects.cause(view, name)
  return not view.is_blank and view.memo:get(memo.SUSPECT .. name) or "visit"
end

---@param view sediment.view
---@param name string
---@param cause sediment.view.cause
function suspects.add(view, name, cause)
  suspects.add_unsaved(view, name)
  if suspects.cause(view, name) == "change" then return end
  view.memo:set(memo.SUSPECT .. name, cause)
end

--- Returns the cause, or nil if that was no suspect.
---@param view sediment.view
---@param name string
---@return sediment.view.cause?
function suspects.remove(view, name)
  if not (view.suspects[name] or view.postponed[name]) then return nil end
  local cause = suspects.cause(view, name)
  if not view.is_blank then view.memo:set(memo.SUSPECT .. name, nil) end
  view.postponed[name] = nil
  if not view.suspects[name] then return cause end
  view.suspects[name], view.suspect_count = nil, view.suspect_count - 1
  if view.suspect_count == 0 then view.suspects, view.suspects_since = {}, nil end
  return cause
end

--- For a group that a later phase of the rebuild will compute anyway. It is no suspect until then,
--- but the memo remembers whether it has changed.
---@param view sediment.view
---@param name string
---@param cause sediment.view.cause
function suspects.postpone(view, name, cause)
  local old_cause = suspects.remove(view, name)
  if cause ~= "change" and old_cause ~= "change" then return end
  view.postponed[name] = true
  view.memo:set(memo.SUSPECT .. name, "change")
end

--- Returns a serial that is not above that of any suspect, or nil if there is none.
---@param job sediment.view.job
---@return integer?
function suspects.oldest_serial(job)
  local oldest
  for _, view in ipairs(job.views) do
    local since = view.suspects_since
    if since then oldest = math.min(oldest or since, since) end
  end
  return oldest
end

return suspects
