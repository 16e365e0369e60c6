-- Passes the failing rows of a map on to a map of that map, which fails only for the same keys.
--
-- The job lists the failing rows of the upstream map, and makes a suspect of each row that has
-- joined or left that list. The call for such a row fails while the upstream row does (call.lua).
local core = require "sediment.core"
local failures = require "sediment.job.view.failures"
local memo = require "sediment.job.view.memo"
local scans = require "sediment.job.view.scans"
local suspects = require "sediment.job.view.suspects"
local view_errors = require "sediment.table.view_errors"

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
  local notes = input.row_error and view_errors.open_memo(job.run.options.store, input.name)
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

-- Outside a cut, the input shows only committed rows, so a correction counts only from its commit.
local function read_in_own_job(view, upstream, id)
  local text, key = view.from:read(id), memo.RAISING .. failures.of_row(id)
  if upstream.kind ~= "map" or upstream.is_blank then return text end
  local message = upstream.raising_count > 0 and upstream.memo:get(key) or nil
  if message or text or view.from.snapshot then return text, message end
  return nil, upstream.memo.kv:get(key)
end

-- The other job can commit between any two reads, and the last poll may be out of date. So a
-- missing row counts as deleted only if it does not fail, and is still missing after that check.
local function read_in_other_job(view, id)
  local input = view.from
  local text = input:read(id)
  if text and not input.row_error then return text end
  local store = view.job.run.options.store
  local is_failing = core.view_status(input.topic) == "failing"
  local notes = is_failing and view_errors.open_memo(store, input.name)
  local message = notes and notes:get(memo.RAISING .. failures.of_row(id)) or nil
  if message or text or not (is_failing or input.row_error) then return text, message end
  return (input.kv:get(id))
end

--- Reads a row of a `from` that is a view. Returns its text, and the error if it fails there.
---@param view sediment.view
---@param id string
---@return string? text
---@return string? error
function inherited.read(view, id)
  if not inherited.applies(view) then return view.from:read(id) end
  local upstream = view.job.by_name[view.from.name]
  if upstream then return read_in_own_job(view, upstream, id) end
  return read_in_other_job(view, id)
end

return inherited
