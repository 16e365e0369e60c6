-- The files that the script file of store:job has opened. The job flushes them before each commit,
-- and checks them after each call of `on_batch`.
--
-- A write that fails drops the file's buffer, with the output of earlier records. So between two
-- records, the job flushes a buffer before it can overflow, or waits if its disk has no space.
--
-- The script's own `io` (script_io.lua) adds them. They are listed by the script's path, because it
-- may keep one in a global, and so use a file that sediment.job_script or another of its jobs has
-- opened.
local close_watch = require "sediment.job.hosted.close_watch"
local core = require "sediment.core"
local file_failure = require "sediment.base.file_failure"
local transient = require "sediment.base.transient"

local io_type, jit = io.type, package.loaded.jit
local EARLIER_WRITE = file_failure.of_write "an earlier write has failed"
local OWN_OUTPUT_DROPPED = "a write to a file that the script opened has failed, and the job " ..
  'commits its record; check each write, after file:setvbuf "no"'
local CLOSED_WITHOUT_SPACE = file_failure.of_close "its disk was full"
local NO_RETRY = '; the job would retry if the script opened its files in the mode "a"'
local TRACKED_MAX = 16 -- Each tracked file is checked before each record.

---@alias sediment.job.buffer_level "empty"|"filled"|"half full"

--- What all jobs of a script have in common.
---@class sediment.job.opened_files
---@field is_writable table<file*, boolean> by each file
---@field paths table<file*, string> as the script has given them to io.open
---@field callers table<sediment.job.files, true> those that are in a call of `on_batch`
---@field watched table<file*, true> the outputs and pipes, during such calls
---@field failures integer
---@field last_failure? string
---@field tracked table<file*, sediment.job.buffer_level> as of the last check of each
---@field has_lost_output table<file*, true> since the last flush
---@field has_dropped_own_output? boolean a call of the script has, since the last flush
---@field is_deleted table<file*, true> those that had no name when a flush failed
---@field is_waiting table<file*, true> those whose buffers wait for disk space
---@field chunks table<function, true> the script, each time that it was loaded
---@field is_interpreted? boolean LuaJIT must not compile those
---@field has_outputs? boolean it has ever opened one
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
    has_lost_output = weak_set(), chunks = weak_set(), watched = weak_set(), is_waiting = {},
    is_deleted = weak_set(), failures = 0,
  }
  return by_script[path]
end

local function note_failure(opened, message)
  opened.failures, opened.last_failure = opened.failures + 1, message
end

-- Code that LuaJIT has compiled repeats a write or a flush that has failed, and sees only the
-- second result, which is success. It also bypasses close_watch.lua.
local function disable_compiler(opened)
  if opened.is_interpreted or not jit then return end
  opened.is_interpreted = true
  for chunk in pairs(opened.chunks) do jit.off(chunk, true) end
end

local function watch(opened, file)
  local is_pipe = opened.paths[file] == nil
  if opened.watched[file] or not (opened.is_writable[file] or is_pipe) then return end
  opened.watched[file] = true
  disable_compiler(opened)
  close_watch.start(file, function(has_failed_write, is_closed, reason, status)
    if not opened.watched[file] then return end
    if has_failed_write then note_failure(opened, EARLIER_WRITE) end
    if not is_closed then note_failure(opened, file_failure.of_close(reason, status)) end
  end)
end

local function track(opened, file)
  local count = 0
  for other in pairs(opened.tracked) do
    if io_type(other) == "file" then count = count + 1 else opened.tracked[other] = nil end
  end
  if count < TRACKED_MAX then opened.tracked[file] = "empty" end
  opened.has_outputs = true
  disable_compiler(opened)
end

---@param path string the script's, without links
---@return sediment.job.files
function Files.new(path)
  local opened = opened_by(path)
  return setmetatable({ opened = opened, known_failures = opened.failures }, Files)
end

--- Notes that the script has been loaded. It is interpreted once its files are checked.
---@param chunk function
function Files:add_chunk(chunk)
  self.opened.chunks[chunk] = true
  if self.opened.is_interpreted then jit.off(chunk, true) end
end

--- Notes a file that the script has opened, and passes the results of opening it through.
---@param path? string nil for a pipe
---@param mode any
---@param file any
---@return any ...
function Files:add(path, mode, file, ...)
  if io_type(file) ~= "file" then return file, ... end
  local opened = self.opened
  local is_writable = type(mode) == "string" and mode:find "[wa+]" ~= nil
  opened.paths[file], opened.is_writable[file] = path, is_writable
  opened.has_opened = true
  if is_writable then track(opened, file) end
  if next(opened.callers) then watch(opened, file) end
  return file, ...
end

--- Whether the script still has a file of that name open.
---@param path string
---@return boolean
function Files:has_open(path)
  for file, opened_path in pairs(self.opened.paths) do
    if opened_path == path and io_type(file) == "file" then return true end
  end
  return false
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
  local has_failed, level, buffer_mode = core.take_stream_error(file)
  local old_level = opened.tracked[file]
  if old_level then opened.tracked[file] = level end
  if not has_failed then return end
  if opened.watched[file] then return note_failure(opened, EARLIER_WRITE) end
  if not opened.is_writable[file] or buffer_mode == "no" then return end
  if old_level == "empty" and buffer_mode == "full" then
    opened.has_dropped_own_output = true
    return
  end
  opened.has_lost_output[file] = true
  note_failure(opened, EARLIER_WRITE)
end

local function flush_file(opened, file)
  check_file(opened, file)
  if not opened.is_writable[file] then return end
  local reason, is_deleted = core.flush_stream(file)
  if is_deleted then opened.is_deleted[file] = true end
  if reason then note_failure(opened, file_failure.of_write(reason)) end
  if opened.tracked[file] then opened.tracked[file] = "empty" end
  opened.has_lost_output[file], opened.is_waiting[file] = nil, nil
end

local function lacks_space(opened, file)
  local path = opened.paths[file]
  return path ~= nil and core.check_stream_space(file, path, 0) ~= nil
end

-- The disk is checked when a buffer gets its first output, since the script may soon close the
-- file. It is checked again before each flush.
local function make_room_in(opened, file, old_level)
  check_file(opened, file)
  local level = opened.tracked[file]
  local has_first_output = old_level == "empty" and level == "filled"
  if not (has_first_output or level == "half full") then return true end
  if lacks_space(opened, file) then return false end
  if level == "half full" then flush_file(opened, file) end
  return true
end

--- Call it between two records. Returns false if the job must wait for disk space, or has lost
--- output, so that further records would only be repeated.
---@return boolean
function Files:make_room()
  local opened, has_room = self.opened, true
  for file, old_level in pairs(opened.tracked) do
    if io_type(file) ~= "file" then
      opened.tracked[file] = nil
    elseif not make_room_in(opened, file, old_level) then
      has_room = false
    end
  end
  return has_room and not self:has_failed()
end

--- Wraps on_record, so that `make_room` precedes each call.
---@param on_record function
---@param on_full_disk function is called instead if there is none
---@return function
function Files:watch_records(on_record, on_full_disk)
  local opened, have_changed = self.opened, core.have_streams_changed
  return function(record, state)
    local needs_check = opened.has_outputs and have_changed(opened.tracked)
    if needs_check and not self:make_room() then return on_full_disk() end
    return on_record(record, state)
  end
end

--- Call it around any other call of one of the script's functions.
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

--- Call it right after a record has failed. If the script has raised the error of a full disk, that
--- failure is transient, unless a new run would empty a file.
---@param message string
function Files:check_failed_record(message)
  local opened, reason = self.opened, core.take_enospc()
  local had_dropped_own_output = opened.has_dropped_own_output
  self:check_all()
  opened.has_dropped_own_output = had_dropped_own_output -- The script has noticed this failure.

  local is_due_to_full_disk = reason and message:find(reason, 1, true)
  if not is_due_to_full_disk then return end
  for file, level in pairs(opened.tracked) do
    local was_closed_with_output = level ~= "empty" and io_type(file) ~= "file"
    if was_closed_with_output then note_failure(opened, CLOSED_WITHOUT_SPACE) end
  end
  if not opened.truncates then transient.note(message) end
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

--- Call it at the end of a run. An operator may have deleted a file to make space, but it keeps
--- that space until it is closed.
function Files:close_deleted()
  for file in pairs(self.opened.is_deleted) do pcall(file.close, file) end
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
  opened.watched = weak_set()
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
