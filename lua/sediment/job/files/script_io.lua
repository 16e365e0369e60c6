-- The `io` of a script file of store:job. The program's own `io` and the methods that all files
-- share must stay untouched, so the script gets a handle in place of each file and pipe.
local core = require "sediment.core"
local library = require "sediment.job.files.library"

local script_io = {}

-- ---- handles ----

local files = setmetatable({}, { __mode = "k" }) ---@type table<userdata, file*> by handle
---@type table<userdata, sediment.job.opened_files>
local owners = setmetatable({}, { __mode = "k" })
local handles = setmetatable({}, { __mode = "kv" }) ---@type table<file*, userdata>

-- The handles of the default input and output, whose collection would close those files.
local defaults = {}

local methods = {}
local Handle = { __index = methods, __name = "FILE*" }

-- Passes the results of a call through, with a handle in place of a file that has or needs one.
local function with_handle(opened, file, ...)
  if opened.entries[file] and not handles[file] then
    local handle = core.new_userdata(Handle)
    files[handle], owners[handle], handles[file] = file, opened, handle
  end
  return handles[file] or file, ...
end

local function file_of(handle, name)
  if files[handle] then return files[handle], owners[handle] end
  error(("bad argument #1 to '%s' (FILE* expected, got %s)"):format(name, type(handle)), 3)
end

for _, name in ipairs { "write", "flush", "close" } do
  methods[name] = function(handle, ...)
    local file, opened = file_of(handle, name)
    if not opened.entries[file] then error("attempt to use a closed file", 2) end
    return with_handle(opened, opened[name](opened, file, ...))
  end
end

-- Passes the results of a call through, and so keeps the handle alive until that has returned.
local function keeping(_, ...) return ... end

for _, name in ipairs { "read", "seek", "setvbuf" } do
  methods[name] = function(handle, ...)
    local file, opened = file_of(handle, name)
    opened:flush_if_written(file)
    return keeping(handle, file[name](file, ...))
  end
end

function methods.lines(handle, ...)
  local file, opened = file_of(handle, "lines")
  local next_line = file:lines(...)
  return function()
    opened:flush_if_written(file)
    return keeping(handle, next_line())
  end
end

function Handle:__tostring() return tostring(files[self]) end
function Handle:__gc() owners[self]:collect(files[self]) end

function Handle:__close()
  if owners[self].entries[files[self]] then self:close() end
end

-- ---- the library ----

local TAKES_FILE = { close = true, input = true, output = true, type = true }

-- Returns the script's version of `f`, which is the function of that name in the program's `io`.
local function wrap(name, f, original, opened, created)
  local calls = setmetatable({ [name] = f }, { __index = original })
  local open = calls.open
  function calls.open(path, mode)
    if type(mode) == "string" and mode:find "^[wa]" then created:note_output(path) end
    return open(path, mode)
  end
  if library.WRAPPERS[name] then f = library.WRAPPERS[name](opened, calls) end
  if name == "input" or name == "output" then
    return function(target)
      defaults[name] = with_handle(opened, f(files[target] or target))
      return defaults[name]
    end
  end
  return function(...)
    local file = TAKES_FILE[name] and files[(...)]
    if file then return keeping(..., f(file)) end
    return with_handle(opened, f(...))
  end
end

--- Returns the script's `io`, which forwards to the program's.
---@param original table
---@param opened sediment.job.opened_files
---@param created sediment.job.created_files
---@return table
function script_io.new(original, opened, created)
  local wrappers, originals = {}, setmetatable({}, { __mode = "k" })
  local function index(_, name)
    local value = original[name]
    local needs_wrapper = library.WRAPPERS[name] or TAKES_FILE[name]
    if not (needs_wrapper and value) then return value end
    if originals[wrappers[name]] ~= value then
      wrappers[name] = wrap(name, value, original, opened, created)
      originals[wrappers[name]] = value
    end
    return wrappers[name]
  end
  -- A script that restores a function must not leave its wrapper in the program's `io`.
  local function assign(_, name, value) original[name] = originals[value] or value end
  local function next_field(proxy, previous)
    local name = next(original, previous)
    if name ~= nil then return name, proxy[name] end
  end
  local function all_fields(proxy) return next_field, proxy, nil end
  return setmetatable({}, { __index = index, __newindex = assign, __pairs = all_fields })
end

return script_io
