-- The fast path of the phase `rows`. csrc/lua/view/stream.c reads each row from the input's file,
-- decodes it, and stores its results.
--
-- Most visits need no more than that. The loop stops at the first row that does, such as one that
-- fails, and leaves that row to rows.lua.
local failures = require "sediment.job.view.failures"
local inherited = require "sediment.job.view.inherited"
local memo = require "sediment.job.view.memo"

local stream = {}

--- What has become of the last row.
---@alias sediment.view.stream_outcome
---| "stored" # its results are stored
---| "called" # the function was called or has failed, but no result is stored
---| "skipped" # the function was not called, as for a row that expires
---| "ended" # its results are stored, and the input has no other row
---| "unreadable" # its results are stored, but the input's file cannot be read any further

-- Any read updates a table.
local function update_file(kv)
  kv:ceiling ""
  return kv.source == kv.map
end

--- Call it at the start of a slice. Returns false unless the tables have files. The job handles no
--- record during a slice, so those files then stay as recent as the rows have to be.
---@param view sediment.view
---@param after? string
---@return boolean
function stream.open(view, after)
  view.ledger:seek(after)
  return update_file(view.from.kv) and (view.is_blank or update_file(view.memo.kv))
end

-- Whether a visit may need a step that the loop omits:
--
--  * The input's format has schemas, which Input:read must fetch before a row is decoded.
--  * The view has deferred changes. rows.lua must check whether the row has one.
--  * The rebuild has had no result yet, or rows of the view's `from` fail.
local function must_skip(view)
  if view.from.format and view.from.format.fetch then return true end
  return view.scans[memo.DEFERRED] or view.barren or inherited.is_possible(view)
end

-- Such a row is left to the caller, which must end the failure.
local function has_listed_failure(view, id)
  view.call.is_in_row = false -- An error of this read is not the row's.
  local is_listed = failures.is_listed(view, failures.of_row(id))
  view.call.is_in_row = true
  return is_listed
end

-- This runs for each row of a build, so it first copies all that it needs to local variables.
-- Unlike `call_row`, it notes no busy view, because only the visit of a change asks for those.
local function visit_rows(view)
  local call, step, decode, f = view.call, view.closures.step, view.decode, view.f
  local argument, now, pause_at = call.argument, view.job.run.now, view.job.run.pause_at
  local input_file, memo_file = view.from.kv.map, not view.is_blank and view.memo.kv.map or nil
  local has_failures = not view.is_blank and failures.has_any(view)

  call.is_in_row = true
  local row, id, is_decoded = step(input_file)
  while id do
    call.id, argument.key, argument.id = id, id, id
    if not is_decoded then row = decode(row) end
    local result, second_result
    if row ~= nil then result, second_result = f(row, argument) end
    -- If the function has caught an error of the store in a lookup, its results are invalid.
    -- `call:protect` raises that error again.
    if call.store_failure then break end
    if call.rejected_read then error(call.rejected_read, 0) end
    if has_failures and has_listed_failure(view, id) then
      view.closures.finish(result, second_result)
      break
    end
    row, id, is_decoded = step(now() < pause_at and input_file, memo_file, result, second_result)
  end
  call.is_in_row = false
end

--- Visits the next rows, until one needs the caller or the slice must end.
---@param view sediment.view
---@param rows_max integer
---@return sediment.view.stream_outcome
---@return integer row_count including the last row, whatever has become of it
---@return string? id of the last row
function stream.visit(view, rows_max)
  local job, ledger = view.job, view.ledger
  if must_skip(view) then
    view.closures.skip_row(view.from.kv.map)
  else
    local bytes_max = job.pending_bytes_max - job.pending_bytes
    ledger:begin_steps(rows_max, bytes_max, view.from.is_json, view.has_unfinished_reader)
    view.call:protect(visit_rows, view)
  end
  local outcome, row_count, bytes, id = ledger:end_steps()
  job.pending_bytes = job.pending_bytes + bytes
  return outcome, row_count, id
end

return stream
