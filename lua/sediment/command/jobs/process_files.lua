-- Applies the rule of job/files to `sediment run`. The process is the job's, so this replaces the
-- functions of `io` and the methods of all files. That covers the script's modules too.
local Files = require "sediment.job.files"
local OpenedFiles = require "sediment.job.files.opened"
local library = require "sediment.job.files.library"
local output = require "sediment.command.terminal.output"

local process_files = {}

local function replace_methods(opened)
  local meta, entries = getmetatable(io.stdout), opened.entries
  local methods = meta.__index
  for _, name in ipairs { "write", "flush", "close" } do
    local method = methods[name]
    methods[name] = function(file, ...)
      if entries[file] then return opened[name](opened, file, ...) end
      return method(file, ...)
    end
  end
  for _, name in ipairs { "read", "lines", "seek", "setvbuf" } do
    local method = methods[name]
    methods[name] = function(file, ...)
      opened:flush_if_written(file)
      return method(file, ...)
    end
  end
  local collect, close_variable = meta.__gc, meta.__close
  function meta.__gc(file)
    opened:collect(file)
    return collect(file)
  end
  meta.__close = close_variable and function(file)
    if entries[file] then return opened:close(file) end
    return close_variable(file)
  end
end

--- Watches the files that are opened from now on. Call it once, before the script is loaded.
---@return sediment.job.files
function process_files.watch()
  local opened, original = OpenedFiles.new(), {}
  for name, value in pairs(io) do original[name] = value end
  for name, wrap in pairs(library.WRAPPERS) do rawset(io, name, wrap(opened, original)) end
  replace_methods(opened)
  local files = Files.new(opened)
  function output.flush_files() return files:flush() end
  return files
end

--- Gives the host its functions for those files and for stdout, whose failure ends the command.
---@param host sediment.job.host
---@param files sediment.job.files
function process_files.serve(host, files)
  files:serve(host)
  host.flush_output = output.flush
  function host.output_failure() return output.failure or files:failure() end
  function host.begin_call()
    files:begin_call()
    output.excuse_sigpipe(true)
  end
  function host.end_call(has_failed)
    local failure = files:end_call(has_failed)
    output.excuse_sigpipe(false)
    output.flush()
    return failure
  end
end

return process_files
