-- The library's error convention. Inside it, a failure is raised as an error object, which has a
-- `message` and a `code`. A public call converts that to `nil, message, code`. Usage errors are
-- strings (usage.lua), and pass through.
local core = require "sediment.core"

local errors = {}

local of_program = setmetatable({}, { __mode = "k" }) -- what its callbacks have raised

local Error = getmetatable(core.error("", ""))

--- Returns an error object that will become a result. Unlike core.error, it is not logged in nginx.
---@param code any
---@param message any
---@return table
function errors.new(code, message)
  return setmetatable({ code = code, message = message }, Error)
end

--- Raises a failure. With further arguments, the message is their format.
---@param code any
---@param message any
---@param ... any
---@return any nothing it never returns, so it can end an expression
function errors.fail(code, message, ...)
  if select("#", ...) > 0 then message = message:format(...) end
  error(core.error(message, code), 0)
end

--- Returns the first result of a public call or of a C function, or raises its failure. A nil
--- without a message is a result.
---@param result any
---@param message? any
---@param code? any
---@return any
function errors.must(result, message, code)
  if result == nil and message ~= nil then error(core.error(message, code), 0) end
  return result
end

--- The same for all of its results.
---@type fun(...): ...
function errors.must_all(...) return errors.must(...), select(2, ...) end

---@param ok boolean
---@return any ...
local function to_results(ok, ...)
  if ok then return ... end
  local raised = ...
  local is_failure = type(raised) == "table" and raised.code and not of_program[raised]
  if not is_failure then error(raised, 0) end
  return nil, raised.message, raised.code
end

--- Calls `f`, and returns its results, or its failure as nil, message, code.
---@param f function
---@param ... any
---@return any ...
function errors.catch(f, ...) return to_results(pcall(f, ...)) end

--- Returns the first result of `f`, or nil if it fails with that code.
---@param code string
---@param f function
---@param ... any
---@return any
function errors.unless(code, f, ...)
  local result, message, its_code = errors.catch(f, ...)
  if result == nil and its_code == code then return nil end
  return errors.must(result, message, its_code)
end

--- Returns the first result of `f`. If that raises anything, this calls `undo` and raises it again.
---@param undo function
---@param f function
---@param ... any
---@return any
function errors.undo_on_failure(undo, f, ...)
  local ok, result = pcall(f, ...)
  if ok then return result end
  undo()
  error(result, 0)
end

--- The same, but it calls `cleanup` in any case.
---@param cleanup function
---@param f function
---@param ... any
---@return any
function errors.with_cleanup(cleanup, f, ...)
  local result = errors.undo_on_failure(cleanup, f, ...)
  cleanup()
  return result
end

--- Calls a function of the program. Whatever that raises, `catch` does not turn it into a result.
---@param f function
---@param ... any
function errors.call_program(f, ...)
  local ok, raised = pcall(f, ...)
  if ok then return end
  if type(raised) == "table" then of_program[raised] = true end
  error(raised, 0)
end

--- Turns a function that raises its failures into one that returns them.
---@param f function
---@return function
function errors.returning(f)
  return function(...) return to_results(pcall(f, ...)) end
end

return errors
