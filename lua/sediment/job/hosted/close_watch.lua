-- Reports how one file is closed, without a change to the methods that all files share.
local core = require "sediment.core"

--- It is called with whether an earlier write has failed, and the results of `close`.
---@alias sediment.job.close_observer fun(has_failed_write: boolean, ...: any)

---@class sediment.job.close_watch
---@field start fun(file: file*, observer: sediment.job.close_observer)
---@field stop fun(file: file*) the observer may still be called afterwards

-- From Lua 5.2 on, each file has a closing function of its own, which the C module replaces.
if core.watch_close then return { start = core.watch_close, stop = function() end } end

-- In LuaJIT, the file has a metatable of its own meanwhile.
local set_metatable, io_type = debug.setmetatable, io.type
local shared = getmetatable(io.stdout)

local function start(file, observer)
  local function report(has_failed_write, ...)
    observer(has_failed_write, ...)
    return ...
  end
  local function close(self)
    local has_failed_write = core.take_stream_error(self)
    return report(has_failed_write, shared.close(self))
  end
  local methods = setmetatable({ close = close }, { __index = shared })
  local function collect(self)
    if io_type(self) == "file" then close(self) end
  end
  set_metatable(file, { __index = methods, __gc = collect, __tostring = shared.__tostring })
end

return { start = start, stop = function(file) set_metatable(file, shared) end }
