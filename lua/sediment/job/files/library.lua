-- The functions of `io` that open files or use the default output, in versions that go through
-- opened.lua. They take and return Lua's own files.
local library = {}

--- By name: given the files and the `io` to call, each returns that function.
---@type table<string, fun(opened: sediment.job.opened_files, io: table): function>
library.WRAPPERS = {}
local WRAPPERS = library.WRAPPERS

function WRAPPERS.open(opened, io)
  return function(path, mode) return opened:open(io.open, path, mode) end
end

function WRAPPERS.popen(opened, io)
  return function(command, mode) return opened:popen(io.popen, command, mode) end
end

function WRAPPERS.output(opened, io)
  return function(target)
    if target == nil then return io.output() end
    if type(target) ~= "string" then return io.output(target) end
    local file, message = opened:open(io.open, target, "w")
    if not file then error("cannot open file " .. message, 0) end
    return io.output(file)
  end
end

for _, name in ipairs { "write", "flush" } do
  WRAPPERS[name] = function(opened, io)
    return function(...)
      local file = io.output()
      if opened.entries[file] then return opened[name](opened, file, ...) end
      return io[name](...)
    end
  end
end

function WRAPPERS.close(opened, io)
  return function(...)
    local file = select("#", ...) == 0 and io.output() or ...
    if opened.entries[file] then return opened:close(file) end
    return io.close(...)
  end
end

return library
