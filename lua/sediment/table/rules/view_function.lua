-- Keeps a view's function from reading the program's tables. Its job would not know of such a read,
-- so the view would keep its results after that table has changed.
local view_function = { is_running = false }

local REJECTED = "the view would miss the changes of the table '%s'; name that table in `with`, "
  .. "and read it with view:get"

-- The function may yield, and other coroutines can read any table meanwhile.
local thread

--- Call it before the job runs a view's function, and when that has returned or failed.
---@param is_running boolean
function view_function.set_running(is_running)
  view_function.is_running = is_running
  thread = is_running and coroutine.running()
end

--- Raises if the caller is the view's function. Call it only while `is_running` is set.
---@param tbl sediment.table.fields
function view_function.check_read(tbl)
  local is_opened_by_job = tbl.is_unchecked
  if is_opened_by_job or coroutine.running() ~= thread then return end
  error(REJECTED:format(tbl.name), 0)
end

return view_function
