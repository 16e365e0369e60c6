-- Detects failed writes in the command's process.
--
-- `print` ignores errors, scripts rarely check `write`, and stdio discards a buffer that it could
-- not write, so a later flush succeeds. The standard functions are therefore wrapped, for modules
-- that a script requires as well, and the first failure is remembered.
--
-- The wrappers also escape control characters on a terminal, so that no command has to.
---@diagnostic disable: duplicate-set-field
local file_failure = require "sediment.base.file_failure"
local text = require "sediment.command.terminal.text"

local output = {}

local stdout, stderr = io.stdout, io.stderr
local file_meta = getmetatable(stdout)
local methods = file_meta.__index
local raw = { write = io.write, flush = methods.flush }

local EPIPE = 32

-- Lua 5.4 flushes after each `print`; LuaJIT does not.
local PRINT_FLUSHES = not rawget(_G, "jit")

---@type string? the first failure
output.failure = nil

---@type function? called if a script or a closed pipe ends the process
output.before_exit = nil

---@type { failure?: string }? the call of `on_batch` that is in progress
local call = nil

---@type table<file*, true> files that may have buffered data
local unflushed = setmetatable({}, { __mode = "k" })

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
  if call then -- The first one has had no effect.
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
  if call and file ~= stdout and file ~= stderr then
    call.failure = call.failure or file_failure.of_write((...))
    return ok, ...
  end
  if select(2, ...) == EPIPE then end_by_sigpipe() end
  if file == stdout then
    output.failure = output.failure or ("cannot write to stdout: " .. tostring((...)))
  elseif file ~= stderr then
    output.failure = output.failure or file_failure.of_write((...))
  end
  return ok, ...
end
output.checked = checked

--- A method call keeps the argument numbers right in usage errors.
---@param file any
---@param ... string|number
local function write(file, ...)
  if io.type(file) == nil then error("bad argument #1 to 'write' (FILE* expected)", 2) end
  unflushed[file] = true
  if terminals[file] then
    return checked(file, file:raw_write(text.printable(table.concat { ... })))
  end
  return checked(file, file:raw_write(...))
end

---@param file file*
local function flush(file) return checked(file, raw.flush(file)) end
-- Compiled code repeats a flush that has failed, which then succeeds without the data.
if rawget(_G, "jit") then rawget(_G, "jit").off(flush) end

---@param file file*
local function drain(file)
  if not unflushed[file] then return end
  unflushed[file] = nil
  if io.type(file) ~= "file" then return end
  flush(file)
  if file == stdout or file == stderr then return end
  -- With a line buffer, glibc reports success for a write that has failed.
  local has_failed = require("sediment.core").take_stream_error(file)
  if has_failed then checked(file, nil, "an earlier write has failed") end
end

--- Wraps a function that flushes implicitly, which would hide the failure.
---@param operation function
---@return function
local function draining(operation)
  return function(...)
    drain(... or io.output())
    return operation(...)
  end
end

--- Passes the results of closing `file` through.
---@param file file*
---@param ok any
---@return any ...
local function checked_close(file, ok, ...)
  if not ok and call and file ~= stdout and file ~= stderr then
    call.failure = call.failure or file_failure.of_close(...)
  end
  return ok, ...
end

---@param close function
---@return function
local function checking_close(close)
  return function(...) return checked_close(... or io.output(), close(...)) end
end

--- Wraps `__close`, which discards the result.
---@param close_variable function
---@return function
local function closing_explicitly(close_variable)
  return function(file, ...)
    local must_check = call and io.type(file) == "file"
    if must_check then return file:close() end
    return close_variable(file, ...)
  end
end

---@param ... any
local function print_line(...)
  local count = select("#", ...)
  if count == 0 then write(stdout, "\n") end
  for i = 1, count do write(stdout, tostring((select(i, ...))), i < count and "\t" or "\n") end
  if PRINT_FLUSHES then flush(stdout) end
end

--- Flushes every file written to. Fails if any write has failed since the process started.
---@return true? ok
---@return string? message
---@return "io"? code
function output.flush()
  unflushed[stdout] = true
  for file in pairs(unflushed) do drain(file) end
  if output.failure then return nil, output.failure, "io" end
  return true
end

--- Until `end_call`, a failure of any file but stdout and stderr does not end the command.
function output.begin_call()
  call = {}
  require("sediment.core").excuse_sigpipe(true)
end

--- Flushes every file written to, and returns the first of those failures.
---@param has_failed boolean the call itself
---@return string?
function output.end_call(has_failed)
  output.flush()
  local failure = assert(call).failure
  -- Retries allocate too little to start a collection, so each would keep a file or a process.
  if has_failed or failure then collectgarbage() end
  require("sediment.core").excuse_sigpipe(false)
  call = nil
  return failure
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
    unflushed[file] = true
    return checked(file, raw.write(...))
  end
  function io.flush() return flush(io.output()) end
  io.close, methods.close = draining(checking_close(io.close)), checking_close(methods.close)
  file_meta.__close = file_meta.__close and closing_explicitly(file_meta.__close)
  for _, name in ipairs { "close", "seek", "setvbuf" } do
    methods[name] = draining(methods[name])
  end
  for _, name in ipairs { "__gc", "__close" } do
    file_meta[name] = file_meta[name] and draining(file_meta[name])
  end

  local popen, exit = io.popen, os.exit
  -- io.popen flushes all files and ignores the result.
  function io.popen(...)
    output.flush()
    return popen(...)
  end
  -- --help, --version and scripts exit without returning to the command.
  function os.exit(status, ...)
    prepare_exit()
    if (status == nil or status == true or status == 0) and not output.flush() then
      stderr:write("sediment: ", output.failure, "\n")
      status = 1
    end
    exit(status or (status == nil and 0 or 1), ...)
  end
  -- luacheck: pop
end

return output
