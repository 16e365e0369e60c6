-- Restores or removes the keys of a view that do not match its rows. A *stray* is a key that no row
-- or group accounts for. It comes from an outside write, or from an earlier version of the script.
local blank = require "sediment.job.view.blank"
local groups = require "sediment.job.view.groups"
local ledger = require "sediment.job.view.ledger"
local rows = require "sediment.job.view.rows"
local tuple = require "sediment.format.tuple"
local visit_outcome = require "sediment.job.view.visit_outcome"

local strays = {}

--- Gives a key the value that the rows imply, or removes it.
---@param view sediment.view
---@param key string
function strays.reconcile_key(view, key)
  blank.finish(view) -- The following steps read the memo.
  if view.has_groups then return groups.touch(view, key) end
  if view.kind == "map" then return rows.visit(view, key, ledger.PUBLISH_IN_COMMIT) end
  if view:accounts_for(key) then
    local id = tuple.last(key) -- An index appends the row's id to each key.
    return rows.visit(view, id, ledger.PUBLISH_IN_COMMIT)
  end
  if visit_outcome.for_removal(view) == "replace" then view.out:set(key, nil) end
end

--- For a pass. Takes back a row's results if the input no longer has it.
---@param view sediment.view
---@param id string
function strays.remove_deleted_row(view, id)
  if view.from:read(id) then return end
  -- If the row was really deleted, the first call removes its results. If the edit may explain
  -- that it is missing, the visit decides whether to keep them.
  rows.apply_missed_deletion(view, id)
  rows.visit(view, id, ledger.PUBLISH_IN_PASS)
end

--- For a pass. Removes a key of the view if it is a stray.
---@param view sediment.view
---@param key string
function strays.remove(view, key)
  -- Each key of a map is that of a row, unless the view had another kind before the edit.
  local last_kind = view.last_build and view.last_build.kind or view.kind
  local has_only_row_keys = view.kind == "map" and last_kind == "map"
  if has_only_row_keys then return strays.remove_deleted_row(view, key) end
  if view:accounts_for(key) then return end
  -- A view that the edit has added has no results of an old script to protect.
  if view.edit and not view.last_build then return view.out:set(key, nil) end
  strays.reconcile_key(view, key)
end

return strays
