-- The failures of a table's update. They are those of base/errors.lua, with one rule added: `catch`
-- converts only a failure that was raised through this module. Whatever `decode`, `on_change` or
-- an index function raises thus reaches the caller unchanged. errors.call_program would do that
-- with a pcall for each record.
--
-- Updates, waits and reads of the log raise. They are converted where they are entered: by
-- lock.take, by round.lua, and in the methods `wait` and `poll`. The paths of `get` and `put`, the
-- log adapters, and the functions that a table offers to other layers return their failures.
local errors = require "sediment.base.errors"
local transient = require "sediment.base.transient"

local failures = {}

local is_own = setmetatable({}, { __mode = "k" })

---@param code any
---@param message any
function failures.fail(code, message)
  local failure = errors.new(code, message)
  is_own[failure] = true
  error(failure, 0)
end

--- The same for a cause that can pass.
---@param code string
---@param message string
function failures.transient(code, message) failures.fail(code, transient.note(message)) end

--- Returns the first result of a call, or raises its failure.
---@param result any
---@param message? any
---@param code? any
---@return any
function failures.must(result, message, code)
  if result == nil and message ~= nil then failures.fail(code, message) end
  return result
end

--- Call when a reader returns no offset, with its next two results. They are nil at the log end.
---@param message? any
---@param code? any
function failures.check_read(message, code)
  if message ~= nil then failures.fail(code, message) end
end

--- Call after a wait, during which another coroutine may have closed the table or its store.
---@param tbl table
function failures.check_open(tbl)
  if not (tbl.closed or tbl.life.closed) then return end
  failures.fail("closed", "the table was closed meanwhile")
end

--- Converts the results of a pcall.
---@param ok boolean
---@return any ...
function failures.results(ok, ...)
  if ok then return ... end
  local raised = ...
  if not is_own[raised] then error(raised, 0) end
  return nil, raised.message, raised.code
end

--- Calls `f`, and returns its results, or its failure as nil, message, code.
---@param f function
---@param ... any
---@return any ...
function failures.catch(f, ...) return failures.results(pcall(f, ...)) end

--- Returns the first result of `f(reader, ...)`, and closes the reader even after an error.
---@param reader table
---@param f function
---@param ... any
---@return any
function failures.with_reader(reader, f, ...)
  local ok, result = pcall(f, reader, ...)
  reader:close()
  if not ok then error(result, 0) end
  return result
end

return failures
