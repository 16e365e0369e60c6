-- Knows which failures are transient: their cause can pass without a change to the program or its
-- data. A code cannot say that, since `io`, `conflict` and `unavailable` have causes of both kinds.
--
-- So the call that fails records its message here, and the C modules do the same. The message is
-- all that survives a script's `assert`, and it is still found after text was added around it.
local core = require "sediment.core"

local transient = {}

local GENERATION_SIZE = 256
local LUA_MEMORY_ERROR = "not enough memory" -- The interpreter raises it, without a position.
local LUA_53_BUFFER_ERROR = "^[^\n]*:%d+: not enough memory for buffer allocation"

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
  if text:sub(1, #LUA_MEMORY_ERROR) == LUA_MEMORY_ERROR then return true end
  if _VERSION == "Lua 5.3" and text:find(LUA_53_BUFFER_ERROR) then return true end
  return contains_any(text, recent, since) or contains_any(text, older, since)
end

--- Whether what the library itself has raised reports a failed allocation.
---@param raised any
---@return boolean
function transient.is_out_of_memory(raised)
  return type(raised) == "string" and raised:sub(-#LUA_MEMORY_ERROR) == LUA_MEMORY_ERROR
end

getmetatable(core.error("", "")).on_transient = transient.note

return transient
