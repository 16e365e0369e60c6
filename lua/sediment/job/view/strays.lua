-- Checks a key that the view itself has, or should have. A *stray* is a key that no row or group
-- accounts for. It comes from an outside write, or from an earlier version of the script.
local blank = require "sediment.job.view.blank"
local groups = require "sediment.job.view.groups"
local rows = require "sediment.job.view.rows"
local tuple = require "sediment.format.tuple"
local visit_outcome = require "sediment.job.view.visit_outcome"

local strays = {}

-- The last argument of rows.visit says what publishes the groups that the visit changes.
local NEXT_COMMIT, THIS_PASS = "commit", "pass"

--- Gives a key the value that the rows imply, or removes it.
---@param view sediment.view
---@param key string
function strays.restore_key(view, key)
  blank.finish(view)
  if view.has_groups then return groups.touch(view, key) end
  if view.kind == "map" then return rows.visit(view, key, NEXT_COMMIT) end
  -- The last part of an index's key is the key of its row.
  if view:accounts_for(key) then return rows.visit(view, tuple.last(key), NEXT_COMMIT) end
  if visit_outcome.handle_removal(view) == "replace" then view.out:set(key, nil) end
end

--- For a pass. Takes back a row's results if the input no longer has it.
---@param view sediment.view
---@param id string
function strays.remove_deleted_row(view, id)
  if view.from:read(id) then return end
  -- After an edit, a visit may keep the results, so a deletion is first applied as a change.
  rows.apply_missed_deletion(view, id)
  rows.visit(view, id, THIS_PASS)
end

--- For a pass. Removes a key of the view if it is a stray.
---@param view sediment.view
---@param key string
function strays.remove(view, key)
  -- In a view that is and was a map, each key is that of a row. Other kinds leave other keys.
  local last_kind = view.last_build and view.last_build.kind or view.kind
  local has_only_row_keys = view.kind == "map" and last_kind == "map"
  if has_only_row_keys then return strays.remove_deleted_row(view, key) end
  if view:accounts_for(key) then return end
  -- A view that the edit has added has no results of an old script to protect.
  if view.edit and not view.last_build then return view.out:set(key, nil) end
  strays.restore_key(view, key)
end

return strays
