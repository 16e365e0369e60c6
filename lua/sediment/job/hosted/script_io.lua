-- The `io` of a script file of store:job. It adds what the script opens to opened_files.lua, so
-- the program's own `io` and files stay untouched.
local file_buffers = require "sediment.job.hosted.file_buffers"

local script_io = {}

local default_output = io.output
local ENFILE, EMFILE = 23, 24

-- A script may leave its files to the collector, which does not know that descriptors are scarce.
-- So this returns the results of `open`, or else calls it again after a collection.
local function retry_open(open, path, mode, ...)
  local file, _, number = ...
  if file or (number ~= EMFILE and number ~= ENFILE) then return ... end
  collectgarbage()
  return open(path, mode)
end

-- By name: given a function of the program's `io`, each returns the script's.
local WRAPPERS = {}

function WRAPPERS.open(opened, open, created)
  return function(...)
    local path, mode = ...
    if type(mode) == "string" and mode:find "^w" then opened.truncates = true end
    if type(mode) == "string" and mode:find "^[wa]" then created:note_output(path) end
    return opened:add(path, mode, retry_open(open, path, mode, open(...)))
  end
end

local function after_popen(opened, ...)
  file_buffers.check(opened, "unseen")
  return ...
end

-- io.popen flushes every file of the process, and reports no failure of that.
function WRAPPERS.popen(opened, popen)
  return function(...)
    local mode = select(2, ...)
    if mode == "w" then opened.truncates = true end -- The command may be `gzip > FILE`.
    file_buffers.check(opened, "continued")
    return opened:add(nil, mode, after_popen(opened, popen(...)))
  end
end

function WRAPPERS.output(opened, output, created)
  return function(...)
    if type((...)) ~= "string" then return output(...) end
    opened.truncates = true
    created:note_output((...))
    return opened:add((...), "w", output(...))
  end
end

function WRAPPERS.close(opened, close)
  return function(...)
    local file = select("#", ...) == 0 and default_output() or ...
    if opened.watched[file] or opened.waits[file] then return file:close() end
    return close(...)
  end
end

--- Returns the script's `io`, which forwards to the program's.
---@param original table
---@param opened sediment.job.opened_files
---@param created sediment.job.created_files
---@return table
function script_io.new(original, opened, created)
  local wrapped, wrappers, originals = {}, {}, setmetatable({}, { __mode = "k" })
  local function index(_, name)
    local value = original[name]
    if not (WRAPPERS[name] and value) then return value end
    if wrapped[name] ~= value then
      wrapped[name], wrappers[name] = value, WRAPPERS[name](opened, value, created)
      originals[wrappers[name]] = value
    end
    return wrappers[name]
  end
  -- A script that restores a function must not leave its wrapper in the program's `io`.
  local function assign(_, name, value) original[name] = originals[value] or value end
  local function next_field(library, previous)
    local name = next(original, previous)
    if name ~= nil then return name, library[name] end
  end
  local function all_fields(library) return next_field, library, nil end
  return setmetatable({}, { __index = index, __newindex = assign, __pairs = all_fields })
end

return script_io
