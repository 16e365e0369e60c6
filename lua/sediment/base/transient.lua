-- Knows which failures are transient: their cause can pass without a change to the program or its
-- data. A code cannot say that, since `io`, `conflict` and `unavailable` have causes of both kinds.
--
-- So the call that fails records its message here, and the C modules do the same. The message is
-- all that survives a script's `assert`. It counts only for the call of the program's function
-- during which it was recorded, so no text is transient by itself.
local core = require "sediment.core"

local transient = {}

local GENERATION_SIZE = 256
local MEMORY_ERROR = "not enough memory"
local LUA_53_BUFFER_ERROR = ":%d+: not enough memory for buffer allocation$"

-- The number of each message's last failure. Two generations bound the memory.
local recent, older = {}, {}
local size, serial = 0, 0

--- Records that a failure with this message is transient.
---@param message string
---@return string message
function transient.note(message)
  if not recent[message] then
    if size == GENERATION_SIZE then recent, older, size = {}, recent, 0 end
    size = size + 1
  end
  serial = serial + 1
  recent[message] = serial
  return message
end

--- The results of a call that fails for a transient cause.
---@param message string
---@param code string
---@return nil, string, string
function transient.fail(message, code) return nil, transient.note(message), code end

--- Whether a code says that a service did not respond, or could not be reached.
---@param code? string
---@return boolean
function transient.is_outage(code) return code == "unavailable" or code == "timeout" end

--- Identifies the present moment, for `is`.
---@return integer
function transient.checkpoint() return serial end

local function contains_any(text, messages, since)
  for message, number in pairs(messages) do
    if number > since and text:find(message, 1, true) then return true end
  end
  return false
end

--- Whether a message or a raised value reports a transient failure that has occurred after the
--- checkpoint. A record whose text quotes an earlier failure therefore does not pass for one.
---@param failure any
---@param since integer
---@return boolean
function transient.is(failure, since)
  local text = type(failure) == "table" and rawget(failure, "message") or failure
  if type(text) ~= "string" then return false end
  return contains_any(text, recent, since) or contains_any(text, older, since)
end

--- Whether what the library itself has raised reports a failed allocation.
---@param raised any
---@return boolean
function transient.is_out_of_memory(raised)
  if type(raised) ~= "string" then return false end
  return raised:sub(-#MEMORY_ERROR) == MEMORY_ERROR or raised:find(LUA_53_BUFFER_ERROR) ~= nil
end

--- Records the failure if it is that.
---@param raised any
function transient.note_out_of_memory(raised)
  if transient.is_out_of_memory(raised) then transient.note(raised) end
end

--- As `is`, right after xpcall has caught the error of a program's function. That can raise the
--- interpreter's message too, so a failed allocation needs evidence: it sets errno, and bypasses
--- the handler. From Lua 5.4 on, so does any error with that message.
---@param raised any
---@param since integer
---@param is_handled boolean
---@return boolean
function transient.is_raised(raised, since, is_handled)
  local has_failed_allocation = core.take_enomem() or not is_handled and _VERSION < "Lua 5.4"
  if has_failed_allocation then transient.note_out_of_memory(raised) end
  return transient.is(raised, since)
end

local handled -- the value that `note_handled` was last called with

local function note_handled(raised)
  handled = raised
  return raised
end

--- Calls a function of the program. Returns true and its first three results, or false, its error
--- and whether that is transient.
---@param f function
---@param ... any
---@return boolean, any, any, any
function transient.pcall(f, ...)
  local since = serial
  local ok, first, second, third = xpcall(f, note_handled, ...)
  if ok then return true, first, second, third end
  local is_handled = rawequal(handled, first)
  handled = nil
  return false, first, transient.is_raised(first, since, is_handled)
end

getmetatable(core.error("", "")).on_transient = transient.note

return transient
