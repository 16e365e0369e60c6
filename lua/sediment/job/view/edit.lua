-- Finds out at a start whether the script has been edited: whether another script has last
-- completed some view. An edit lasts over restarts, until all views are current again.
local memo = require "sediment.job.view.memo"
local passes = require "sediment.job.view.passes"
local versions = require "sediment.job.view.versions"

local edit = {}

--- A *replacement* is a view whose rows take the place of others. Say that an edit changes a view's
--- `from` to the new view `paid`. Then both that view and `paid` are replacements.
---@class sediment.view.edit
---@field replacements table<sediment.view, true>
---@field is_assumed boolean there may have been no edit. The script's text is the same, and its
--- last build was by release 0.7.0, which saves no digest of the script's modules

local function is_edited(view)
  return view.last_build ~= nil and view.last_build.digest ~= view.job.plan.digest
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
      local lacks_only_modules = view.last_build.digest == job.plan.text_digest
      found.is_assumed = lacks_only_modules
      if view.last_build.from ~= view.from.name then found.replacements[view] = true end
      add_new_upstream(found.replacements, view)
    end
  end
  return found
end

-- The facts do not list the values of a map. So after an edit of its kind, only this tells the job
-- to look for such a value under each row's key, and to remove it.
local function may_have_map_values(view)
  if view.kind == "map" or view.memo:get(memo.WAS_MAP) then return true end
  return view.last_build ~= nil and view.last_build.kind == "map"
end

-- ---- writing ----

-- This edit makes the view a map. A second edit may change its kind again before a build has ended,
-- and the last build would then not show that it was a map.
local function mark_map_values(view)
  local was_other_kind = view.last_build and view.last_build.kind ~= "map"
  if view.kind == "map" and was_other_kind then view.memo:set(memo.WAS_MAP, "") end
end

-- Release 0.7.0 may take the job over. It compares the digest of the script's text with the one
-- that the last build has saved, so it would miss an edit of only a module. This overwrites the
-- saved digest with that build's full one, which includes its modules, and so equals no text's
-- digest.
local function show_edit_to_old_release(view)
  if not is_edited(view) then return end
  local has_same_text = view.last_build.saved_digest == view.job.plan.text_digest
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
    local is_current = view.phases == nil
    local keeps_old_results = not is_current and not passes.is_repairing(view)
    if keeps_old_results then view.edit = job.edit end
    mark_map_values(view)
    show_edit_to_old_release(view)
  end
end

return edit
