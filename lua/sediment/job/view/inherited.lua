-- Passes the failing rows of a map on to a map of that map, which fails only for the same keys.
--
-- The job lists the failing rows of the upstream map, and makes a suspect of each row that has
-- joined or left that list. The call for such a row fails while the upstream row does (call.lua).
local failures = require "sediment.job.view.failures"
local memo = require "sediment.job.view.memo"
local scans = require "sediment.job.view.scans"
local suspects = require "sediment.job.view.suspects"
local view_status = require "sediment.table.view_status"

local inherited = {}

-- The list is read for each commit. With more rows than this, every read of the view raises.
local ROWS_MAX = 1000
local NONE = {}

--- Whether the view's rows fail one by one with those of its `from`.
---@param view sediment.view
---@return boolean
function inherited.applies(view) return view.kind == "map" and not view.with[view.from.name] end

-- Returns a function that returns the name of each row that makes reads of the input raise.
local function open_list(view)
  local job, input = view.job, view.from
  local upstream = job.by_name[input.name]
  if upstream then
    local has_rows = upstream.kind == "map" and upstream.raising_count > 0 and not upstream.is_blank
    return has_rows and upstream.memo:range(memo.RAISING) or nil
  end
  local notes = input.row_error and view_status.open_memo(job.run.options.store, input.name)
  if not notes then return nil end
  local next_key = notes:range { prefix = memo.RAISING }
  return function()
    local key = next_key()
    return key and key:sub(#memo.RAISING + 1)
  end
end

-- Returns nil if there are too many.
local function read_names(view)
  local next_name = open_list(view)
  if not next_name then return NONE end
  local names, count = {}, 0
  for name in next_name do
    names[name], count = true, count + 1
    if count > ROWS_MAX then return nil end
  end
  return names
end

local function add_difference(view, names, others)
  for name in pairs(names) do
    if not others[name] then suspects.add_unsaved(view, name) end
  end
end

--- Call it before the view's part of each commit.
---@param view sediment.view
function inherited.update(view)
  if not inherited.applies(view) then return end
  local names, had_too_many = read_names(view), view.inherits_too_many
  view.inherits_too_many = names == nil
  if not names then return end
  if had_too_many and view.failure_count > 0 then scans.add(view, memo.FAILED) end
  add_difference(view, names, view.inherited_names)
  add_difference(view, view.inherited_names, names)
  view.inherited_names = names
end

--- Whether some row of the view's `from` may fail.
---@param view sediment.view
---@return boolean
function inherited.is_possible(view)
  if not inherited.applies(view) then return false end
  local upstream = view.job.by_name[view.from.name]
  if upstream then return upstream.kind == "map" and upstream.raising_count > 0 end
  return view.from.row_error ~= nil
end

--- Returns the error with which a row fails in the view's `from`.
---@param view sediment.view
---@param id string
---@return string?
function inherited.error_of(view, id)
  if not inherited.is_possible(view) then return nil end
  local upstream = view.job.by_name[view.from.name]
  local notes = upstream and upstream.memo
    or view_status.open_memo(view.job.run.options.store, view.from.name)
  return notes and notes:get(memo.RAISING .. failures.of_row(id)) or nil
end

return inherited
