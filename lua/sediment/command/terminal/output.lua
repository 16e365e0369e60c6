-- Detects failed writes in the command's process.
--
-- `print` ignores errors, scripts rarely check `write`, and stdio discards a buffer that it could
-- not write, so a later flush succeeds. The standard functions are therefore wrapped, and the first
-- failure of stdout is remembered. command/jobs/process_files.lua adds the files of a job.
--
-- The wrappers also escape control characters on a terminal, so that no command has to.
---@diagnostic disable: duplicate-set-field
local text = require "sediment.command.terminal.text"

local output = {}

local stdout, stderr = io.stdout, io.stderr
local methods = getmetatable(stdout).__index
local raw = { write = io.write, flush = methods.flush }

local EPIPE = 32

-- Lua 5.4 flushes after each `print`; LuaJIT does not.
local PRINT_FLUSHES = not rawget(_G, "jit")

---@type string? the first failure
output.failure = nil

---@type function? called if a script or a closed pipe ends the process
output.before_exit = nil

---@type (fun(): true?, string?, "io"?)? flushes the files of a job
output.flush_files = nil

local is_sigpipe_excused = false

---@type table<file*, boolean> the files whose text is escaped
local terminals = {}

--- Writes control characters unchanged from now on, for a script that draws on the terminal.
function output.stop_escaping() terminals = {} end

--- Escapes what a terminal would obey from now on, on those of stdout and stderr that are one.
---@param is_terminal fun(file: file*): boolean
function output.escape_terminals(is_terminal)
  terminals = { [stdout] = is_terminal(stdout), [stderr] = is_terminal(stderr) }
end

--- Replaces the last line of the terminal on stderr.
---@param line string
function output.redraw(line)
  local file = io.stderr --[[@as any]]
  local write = file.raw_write or file.write -- luacheck: ignore 143
  write(file, "\r", text.printable(line), "\27[K")
end

local function prepare_exit()
  local before_exit = output.before_exit
  output.before_exit = nil
  if before_exit then before_exit() end
end

--- The first SIGPIPE is only noted, so that `before_exit` can run. The second ends the process.
local function end_by_sigpipe()
  local core = require "sediment.core"
  if is_sigpipe_excused then -- The first one has had no effect.
    core.excuse_sigpipe(false)
    os.execute "kill -s PIPE $PPID"
  end
  if not core.caught_signal() then return end -- The signal is ignored.
  pcall(prepare_exit)
  os.execute "kill -s PIPE $PPID"
end

--- Passes the results of an operation on `file` through.
---@param file file*
---@param ok any
---@return any ...
local function checked(file, ok, ...)
  if ok then return ok, ... end
  if select(2, ...) == EPIPE then end_by_sigpipe() end
  if file == stdout then
    output.failure = output.failure or ("cannot write to stdout: " .. tostring((...)))
  end
  return ok, ...
end
output.checked = checked

--- A method call keeps the argument numbers right in usage errors.
---@param file any
---@param ... string|number
local function write(file, ...)
  if io.type(file) == nil then error("bad argument #1 to 'write' (FILE* expected)", 2) end
  if terminals[file] then
    return checked(file, file:raw_write(text.printable(table.concat { ... })))
  end
  return checked(file, file:raw_write(...))
end

---@param file file*
local function flush(file) return checked(file, raw.flush(file)) end
-- Compiled code repeats a flush that has failed, which then succeeds without the data.
if rawget(_G, "jit") then rawget(_G, "jit").off(flush) end

--- Wraps a method that flushes implicitly, which would hide the failure.
---@param method function
---@return function
local function flushing_stdout(method)
  return function(file, ...)
    if file == stdout then flush(stdout) end
    return method(file, ...)
  end
end

---@param ... any
local function print_line(...)
  local count = select("#", ...)
  if count == 0 then write(stdout, "\n") end
  for i = 1, count do write(stdout, tostring((select(i, ...))), i < count and "\t" or "\n") end
  if PRINT_FLUSHES then flush(stdout) end
end

--- Flushes stdout and a job's files. Fails if any write to stdout has ever failed.
---@return true? ok
---@return string? message
---@return "io"? code
function output.flush()
  flush(stdout)
  if output.failure then return nil, output.failure, "io" end
  if output.flush_files then return output.flush_files() end
  return true
end

--- While SIGPIPE is excused, only that of stdout or stderr ends the command.
---@param is_excused boolean
function output.excuse_sigpipe(is_excused)
  is_sigpipe_excused = is_excused
  require("sediment.core").excuse_sigpipe(is_excused)
end

--- Installs the wrappers. Call it once, before any file is opened.
function output.install()
  -- A closed standard descriptor would go to the next file or socket, and the output with it.
  output.placeholders = { io.open "/dev/null", io.open "/dev/null", (io.open "/dev/null") }

  -- luacheck: push ignore 121 122
  methods.raw_write = methods.write
  print, methods.write, methods.flush = print_line, write, flush
  function io.write(...)
    local file = io.output()
    if terminals[file] then return write(file, ...) end
    return checked(file, raw.write(...))
  end
  function io.flush() return flush(io.output()) end
  methods.seek, methods.setvbuf = flushing_stdout(methods.seek), flushing_stdout(methods.setvbuf)

  local popen, exit = io.popen, os.exit
  -- io.popen flushes all files and ignores the result.
  function io.popen(...)
    flush(stdout)
    return popen(...)
  end
  -- --help, --version and scripts exit without returning to the command.
  function os.exit(status, ...)
    prepare_exit()
    if status == nil or status == true or status == 0 then
      local is_flushed, message = output.flush()
      if not is_flushed then
        stderr:write("sediment: ", message, "\n")
        status = 1
      end
    end
    exit(status or (status == nil and 0 or 1), ...)
  end
  -- luacheck: pop
end

return output
