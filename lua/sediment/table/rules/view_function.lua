-- Keeps a view's function from reading the program's tables. Its job would not know of such a read,
-- so the view would keep its results after that table has changed.
local bypass = require "sediment.base.bypass"

local view_function = { is_running = false }

local REJECTED = "the view would miss the changes of the table '%s'; name that table in `with`, "
  .. "and read it with view:get"
local MAIN = {} -- LuaJIT has no coroutine for its main thread.

-- The call of each coroutine that is in a view's function. A function may yield, and the rest of
-- the program can read any table meanwhile.
---@type table<any, { rejected_read?: string }>
local calls = setmetatable({}, { __mode = "k" })

--- Call it before the job runs a view's function. That may catch the error of a rejected read, so
--- the message is also saved in `call`.
---@param call { rejected_read?: string }
function view_function.enter(call)
  calls[coroutine.running() or MAIN] = call
  view_function.is_running = true
end

--- Call it when that function has ended. Returns the argument of `enter`.
---@return table
function view_function.leave()
  local thread = coroutine.running() or MAIN
  local call = calls[thread]
  calls[thread] = nil
  view_function.is_running = next(calls) ~= nil
  return call
end

-- Whether that coroutine is running, or has resumed the running one.
local function is_caller(thread)
  if thread == MAIN or thread == coroutine.running() then return true end
  local _, status = pcall(coroutine.status, thread) -- nginx disables it in some phases.
  return status == "normal"
end

--- Raises if the caller is a view's function. It permits the job's own tables, and a persistent
--- dict, which stands in for one of nginx and so raises no errors.
---@param tbl sediment.table.fields
function view_function.check_read(tbl)
  if tbl.is_unchecked or bypass.exempt[tbl] then return end
  for thread, call in pairs(calls) do
    if is_caller(thread) then
      call.rejected_read = REJECTED:format(tbl.name)
      error(call.rejected_read, 0)
    end
  end
end

return view_function
