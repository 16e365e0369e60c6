-- The files that the script file of store:job has opened. The job flushes them before each commit,
-- and checks them after each call of `on_batch`.
--
-- The script's own `io` (script_io.lua) adds them. They are listed by the script's path, because it
-- may keep one in a global, and so use a file that sediment.job_script or another of its jobs has
-- opened.
local close_watch = require "sediment.job.hosted.close_watch"
local core = require "sediment.core"
local file_failure = require "sediment.base.file_failure"
local transient = require "sediment.base.transient"

local io_type = io.type
local EARLIER_WRITE = file_failure.of_write "an earlier write has failed"
local OWN_OUTPUT_DROPPED = "a write to a file that the script opened has failed, and the job " ..
  'commits its record; check each write, after file:setvbuf "no"'
local CLOSED_WITHOUT_SPACE = file_failure.of_close "its disk was full"
local NO_RETRY = '; the job would retry if the script opened its files in the mode "a"'
local TRACKED_MAX = 16 -- Each tracked file is checked after each call of the script.

--- What all jobs of a script have in common.
---@class sediment.job.opened_files
---@field is_writable table<file*, boolean> by each file
---@field paths table<file*, string> as the script has given them to io.open
---@field callers table<sediment.job.files, true> those that are in a call of `on_batch`
---@field watched table<file*, true> the files during such calls; none is collected meanwhile
---@field failures integer
---@field last_failure? string
---@field tracked table<file*, "empty"|"filled"> their buffers, after the last call of the script
---@field is_all_filled? boolean so the next record needs no check
---@field has_lost_output table<file*, true> since the last flush
---@field has_dropped_own_output? boolean a call of the script has, since the last flush
---@field is_waiting table<file*, true> those whose buffers wait for disk space
---@field chunks table<function, true> the script, each time that it was loaded
---@field is_interpreted? boolean LuaJIT must not compile those
---@field has_opened? boolean a file, since the last call of `on_batch` began
---@field truncates? boolean it has opened an output that a new run might empty

--- One job's view of them.
---@class sediment.job.files
---@field opened sediment.job.opened_files
---@field known_failures integer those that no longer concern the job
---@field has_warned? boolean
local Files = {}
Files.__index = Files

---@type table<string, sediment.job.opened_files>
local by_script = {}

local function weak_set() return setmetatable({}, { __mode = "k" }) end

local function opened_by(path)
  by_script[path] = by_script[path] or {
    is_writable = weak_set(), paths = weak_set(), tracked = weak_set(), callers = weak_set(),
    has_lost_output = weak_set(), chunks = weak_set(), is_waiting = {}, watched = {}, failures = 0,
  }
  return by_script[path]
end

local function note_failure(opened, message)
  opened.failures, opened.last_failure = opened.failures + 1, message
end

local function watch(opened, file)
  if opened.watched[file] then return end
  opened.watched[file] = true
  close_watch.start(file, function(has_failed_write, is_closed, reason, status)
    if not opened.watched[file] then return end
    if has_failed_write then note_failure(opened, EARLIER_WRITE) end
    if not is_closed then note_failure(opened, file_failure.of_close(reason, status)) end
  end)
end

local function set_tracked(opened, file, state)
  opened.tracked[file] = state
  if state == "empty" then opened.is_all_filled = false end
end

local function track(opened, file)
  local count = 0
  for other in pairs(opened.tracked) do
    if io_type(other) == "file" then count = count + 1 else opened.tracked[other] = nil end
  end
  if count < TRACKED_MAX then set_tracked(opened, file, "empty") end
end

-- Code that LuaJIT has compiled repeats a write or a flush that has failed, and sees only the
-- second result, which is success. It also bypasses close_watch.lua.
local function disable_compiler(opened)
  local jit = package.loaded.jit
  opened.is_interpreted = true
  if not jit then return end
  for chunk in pairs(opened.chunks) do jit.off(chunk, true) end
end

---@param path string the script's, without links
---@return sediment.job.files
function Files.new(path)
  local opened = opened_by(path)
  return setmetatable({ opened = opened, known_failures = opened.failures }, Files)
end

--- Notes that the script has been loaded. Once it has an output or a pipe, it is interpreted.
---@param chunk function
function Files:add_chunk(chunk)
  self.opened.chunks[chunk] = true
  if self.opened.is_interpreted then disable_compiler(self.opened) end
end

--- Notes a file that the script has opened, and passes the results of opening it through.
---@param path? string nil for a pipe
---@param mode any
---@param file any
---@return any ...
function Files:add(path, mode, file, ...)
  if io_type(file) ~= "file" then return file, ... end
  local opened = self.opened
  local is_writable, is_pipe = type(mode) == "string" and mode:find "[wa+]" ~= nil, path == nil
  opened.paths[file], opened.is_writable[file] = path, is_writable
  opened.has_opened = true
  if (is_writable or is_pipe) and not opened.is_interpreted then disable_compiler(opened) end
  if is_writable then track(opened, file) end
  if next(opened.callers) then watch(opened, file) end
  return file, ...
end

--- Notes that the script opens an output which a new run might empty.
function Files:note_truncation() self.opened.truncates = true end

--- Whether the closing of this file is being watched, during a call of `on_batch`.
---@param file any
---@return boolean
function Files:is_watched(file) return self.opened.watched[file] == true end

-- A failed write drops the file's buffer. If that held only the output of the failed call, the
-- script may have handled the failure. It cannot restore the output of earlier calls, though. Nor
-- can it handle the failure of a line buffer, for which glibc reports success.
local function check_file(opened, file)
  local has_failed, buffer_mode, is_filled = core.take_stream_error(file)
  local was_empty = opened.tracked[file] == "empty"
  if opened.tracked[file] then set_tracked(opened, file, is_filled and "filled" or "empty") end
  if not has_failed then return end
  if opened.watched[file] then return note_failure(opened, EARLIER_WRITE) end
  if not opened.is_writable[file] or buffer_mode == "no" then return end
  if was_empty and buffer_mode == "full" then
    opened.has_dropped_own_output = true
    return
  end
  opened.has_lost_output[file] = true
  note_failure(opened, EARLIER_WRITE)
end

--- Call it after each record that has succeeded. A filled buffer needs no check until the next
--- flush.
function Files:check_record()
  local opened = self.opened
  opened.is_all_filled = true
  for file, state in pairs(opened.tracked) do
    if state == "empty" and io_type(file) == "file" then check_file(opened, file) end
  end
end

--- Wraps on_record, so that `check_record` follows each call that needs it.
---@param on_record function
---@return function
function Files:watch_records(on_record)
  local opened = self.opened
  return function(record, state)
    on_record(record, state)
    if not opened.is_all_filled then self:check_record() end
  end
end

--- Call it around any other call of one of the script's functions, and after a failed record.
function Files:check_all()
  local opened = self.opened
  for file, is_writable in pairs(opened.is_writable) do
    if is_writable and io_type(file) == "file" then check_file(opened, file) end
  end
  -- A tick may have closed a file whose buffer had no space, which drops that buffer.
  for file in pairs(opened.is_waiting) do
    if io_type(file) ~= "file" then
      opened.is_waiting[file] = nil
      note_failure(opened, CLOSED_WITHOUT_SPACE)
    end
  end
end

-- Compiled code repeats a flush that has failed, so its result does not show that.
local function flush_file(opened, file)
  check_file(opened, file)
  if not opened.is_writable[file] then return end
  local _, reason = file:flush()
  if core.take_stream_error(file) then note_failure(opened, file_failure.of_write(reason)) end
  if opened.tracked[file] then set_tracked(opened, file, "empty") end
  opened.has_lost_output[file], opened.is_waiting[file] = nil, nil
end

local function flush_all(opened)
  for file in pairs(opened.is_writable) do
    if io_type(file) == "file" then flush_file(opened, file) end
  end
end

--- Whether output has been lost since the job's last commit.
---@return boolean
function Files:has_failed() return self.opened.failures > self.known_failures end

--- Returns a message if the disk has no space for the buffer of a file. A flush would then drop
--- that buffer, and only a new run could write it again. Such a run waits for space too.
---@return string?
function Files:find_full_disk()
  local opened, failure = self.opened, nil
  for file, path in pairs(opened.paths) do
    local is_output = io_type(file) == "file" and opened.is_writable[file]
    local more_bytes = opened.has_lost_output[file] and 1 or 0
    local reason = is_output and core.check_stream_space(file, path, more_bytes)
    if is_output then opened.is_waiting[file] = reason and true or nil end
    if reason then failure = file_failure.of_write(reason) end
  end
  return failure
end

--- Once a flush has failed, it fails until `forget_failures`. A failure is transient, unless a new
--- run would empty a file that has committed output.
---@param notify? sediment.notify
---@return true?, string?, string?
function Files:flush(notify)
  local opened = self.opened
  flush_all(opened)
  local commits_all_the_same = opened.has_dropped_own_output and not self:has_failed()
  if commits_all_the_same and notify and not self.has_warned then
    self.has_warned = true
    notify(OWN_OUTPUT_DROPPED, "warning")
  end
  opened.has_dropped_own_output = false
  if not self:has_failed() then return true end
  if opened.truncates then return nil, opened.last_failure .. NO_RETRY, "io" end
  return transient.fail(assert(opened.last_failure), "io")
end

--- Flushes the files, and returns their last failure. Call it if the job is about to repeat all
--- that it has done since its last commit.
---@return string?
function Files:forget_failures()
  flush_all(self.opened)
  local failure = self:has_failed() and self.opened.last_failure or nil
  self.known_failures = self.opened.failures
  return failure
end

--- Call it before `on_batch`.
function Files:begin_call()
  local opened = self.opened
  opened.callers[self], opened.has_opened = true, false
  for file in pairs(opened.is_writable) do
    if io_type(file) == "file" then watch(opened, file) end
  end
end

-- Returns whether one of them is still open.
local function stop_watching(opened)
  local has_open_file = false
  for file in pairs(opened.watched) do
    close_watch.stop(file)
    if io_type(file) == "file" then has_open_file = true end
  end
  opened.watched = {}
  return has_open_file
end

--- Call it after `on_batch`. Returns the last failure of a write, flush or close in that call.
---@param has_failed boolean the call itself
---@return string?
function Files:end_call(has_failed)
  local opened, failure = self.opened, self:forget_failures()
  opened.callers[self] = nil
  if next(opened.callers) then return failure end
  local may_have_leaked = stop_watching(opened) and opened.has_opened
  -- Retries allocate too little to start a collection, so each would keep a file or a process.
  if may_have_leaked and (has_failed or failure) then collectgarbage() end
  return failure
end

return Files
