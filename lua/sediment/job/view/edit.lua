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

local function find_replacements(edited_views)
  local replacements = {}
  for _, view in ipairs(edited_views) do
    if view.last_build.from ~= view.from.name then replacements[view] = true end
    add_new_upstream(replacements, view)
  end
  return replacements
end

---@return sediment.view.edit?
local function find_edit(job)
  local edited_views = {}
  for _, view in ipairs(job.views) do
    if is_edited(view) then table.insert(edited_views, view) end
  end
  if not edited_views[1] then return nil end

  -- One commit completes all views of a script, so one of their builds stands for all.
  local last_build = edited_views[#edited_views].last_build
  local lacks_only_modules = last_build.digest == job.plan.text_digest
  return { replacements = find_replacements(edited_views), is_assumed = lacks_only_modules }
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

-- Release 0.7.0 may take the job over. It knows only the digest of the script's text, so it would
-- miss an edit of a module. The last build is therefore saved again with its full digest, which
-- includes its modules, and so equals the digest of no text.
local function show_edit_to_old_release(view)
  if not is_edited(view) then return end
  local build = view.last_build --[[@as sediment.view.build]]
  local has_same_text = build.saved_digest == view.job.plan.text_digest
  if not has_same_text then return end
  local full_digest = build.digest
  versions.save_last_build(view, { kind = build.kind, digest = full_digest, from = build.from })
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
