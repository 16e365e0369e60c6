-- Finds out at a start whether the script has been edited: whether another script has last
-- completed some view. An edit lasts over restarts, until all views are current again.
local memo = require "sediment.job.view.memo"
local passes = require "sediment.job.view.passes"
local versions = require "sediment.job.view.versions"

local edit = {}

--- A *replacement* is a view that has a new `from`, or that is new and is read by an edited view.
--- Its rows take the place of others, for which the old script had results.
---
--- An edit is only *assumed* if the script's text is the same, and the memo does not say which
--- modules it had. Release 0.7.0 does not save that.
---@class sediment.view.edit
---@field replacements table<sediment.view, true>
---@field is_assumed boolean

local function is_edited(view)
  return view.last_build ~= nil and view.last_build.code ~= view.job.plan.code
end

-- ---- reading ----

local function add_new_upstream(replacements, view)
  for _, upstream in ipairs(view.upstream) do
    local is_new = upstream.last_build == nil
    if is_new and not replacements[upstream] then
      replacements[upstream] = true
      add_new_upstream(replacements, upstream)
    end
  end
end

---@return sediment.view.edit?
local function find_edit(job)
  local found
  for _, view in ipairs(job.views) do
    if is_edited(view) then
      found = found or { replacements = {} }
      found.is_assumed = view.last_build.code == job.plan.text_code
      if view.last_build.from ~= view.from.name then found.replacements[view] = true end
      add_new_upstream(found.replacements, view)
    end
  end
  return found
end

local function may_have_map_values(view)
  if view.kind == "map" or view.memo:get(memo.WAS_MAP) then return true end
  return view.last_build ~= nil and view.last_build.kind == "map"
end

-- ---- writing ----

-- A further edit may come before this one is complete, and must know of the map's values.
local function save_new_map(view)
  local was_other_kind = view.last_build and view.last_build.kind ~= "map"
  if view.kind == "map" and was_other_kind then view.memo:set(memo.WAS_MAP, "") end
end

-- If only a module was edited, release 0.7.0 would see no edit, because it compares only the texts.
-- Saving the old script's full digest, which differs from any that 0.7.0 computes, makes it notice
-- the edit.
local function show_edit_to_old_release(view)
  local has_same_text = is_edited(view) and view.last_build.saved_code == view.job.plan.text_code
  if has_same_text then versions.save_last_build(view, view.last_build) end
end

--- Sets `job.edit`, and each view's `last_build`, `may_have_map_values` and `edit`. Call it once
--- the views have their phases.
---@param job sediment.view.job
function edit.load(job)
  for _, view in ipairs(job.views) do
    view.last_build = versions.read_last_build(view)
    view.may_have_map_values = may_have_map_values(view)
  end
  job.edit = find_edit(job)
  for _, view in ipairs(job.views) do
    -- A repair accepts the failures of the edit, so it keeps no old results.
    local keeps_old_results = view.phases and not passes.is_repairing(view)
    if keeps_old_results then view.edit = job.edit end
    save_new_map(view)
    show_edit_to_old_release(view)
  end
end

return edit
