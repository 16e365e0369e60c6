-- The files that a script file of store:job has opened. Its own `io` (script_io.lua) adds them.
--
-- They are listed by the script's path, because it may keep one in a global, and so use a file that
-- sediment.job_script or another of its jobs has opened. Most of the lists are weak.
local close_watch = require "sediment.job.hosted.close_watch"
local core = require "sediment.core"
local file_failure = require "sediment.base.file_failure"

local io_type, jit = io.type, package.loaded.jit
local ECHILD = 10
local TRACKED_MAX = 16 -- Each tracked file is checked before each record.
local SWEEP_MIN = 16

---@alias sediment.job.buffer_level "empty"|"filled"|"half full"

---@class sediment.job.file_wait
---@field size integer of the buffer, when a job last tried to flush it
---@field writers table<sediment.job.files, true> the jobs that have output in it

---@class sediment.job.opened_files
---@field is_writable table<file*, boolean> by each file
---@field paths table<file*, string> as the script has given them to io.open; a pipe has none
---@field opens_until_sweep integer after that many more, the lists forget the closed files
---@field has_outputs? boolean the script has ever opened a file for writing, other than a pipe
---@field truncates? boolean it has opened an output that a new run might empty
---@field running table<sediment.job.files, true> the jobs that have a run
---@field stepping? sediment.job.files the one that has begun a step last
---@field failures integer how often output was lost
---@field last_failure? string
---@field chunks table<function, true> the script, each time that it was loaded
---@field is_interpreted? boolean LuaJIT must not compile those
---
--- For file_buffers.lua:
---@field tracked table<file*, sediment.job.buffer_level> as of the last check of each
---@field warning? string of output that the next commit lacks, because it is left to the script
---@field opened_on_full_disk? file* until its first check, which misses it if it is closed by then
---@field has_dropped table<file*, true> it has lost output, which the job repeats before it commits
---@field waits table<file*, sediment.job.file_wait> of the buffers that wait for disk space
---@field appends table<file*, boolean> it has the mode "a" or "a+"
---@field backups table<file*, userdata> of their buffers; core.poll_streams updates them too
---
--- For `on_batch`:
---@field callers table<sediment.job.files, true> the jobs that are in such a call
---@field watched table<file*, true> the outputs and pipes, during those calls
---@field has_opened? boolean the script has opened a file since the last call began
local OpenedFiles = {}
OpenedFiles.__index = OpenedFiles

---@type table<string, sediment.job.opened_files>
local by_script = {}

local function weak_set() return setmetatable({}, { __mode = "k" }) end

---@param path string the script's, without links
---@return sediment.job.opened_files
function OpenedFiles.of(path)
  by_script[path] = by_script[path] or setmetatable({
    is_writable = weak_set(),
    paths = weak_set(),
    opens_until_sweep = SWEEP_MIN,
    running = weak_set(),
    failures = 0,
    chunks = weak_set(),
    tracked = weak_set(),
    has_dropped = weak_set(),
    waits = {},
    appends = weak_set(),
    backups = weak_set(),
    callers = weak_set(),
    watched = weak_set(),
  }, OpenedFiles)
  return by_script[path]
end

---@param message string
function OpenedFiles:note_failure(message)
  self.failures, self.last_failure = self.failures + 1, message
end

--- Call it when a job is about to commit.
function OpenedFiles:forget_dropped()
  if next(self.has_dropped) then self.has_dropped = weak_set() end
end

-- ---- the compiler ----

-- Code that LuaJIT has compiled repeats a write or a flush that has failed, and sees only the
-- second result, which is success. It also bypasses close_watch.lua.
local function disable_compiler(self)
  if self.is_interpreted or not jit then return end
  self.is_interpreted = true
  for chunk in pairs(self.chunks) do jit.off(chunk, true) end
end

--- Notes that the script has been loaded. It is interpreted once any of its files is checked.
---@param chunk function
function OpenedFiles:add_chunk(chunk)
  self.chunks[chunk] = true
  if self.is_interpreted then jit.off(chunk, true) end
end

-- ---- calls of on_batch ----

local function watch(self, file)
  local is_pipe = self.paths[file] == nil
  if self.watched[file] or not (self.is_writable[file] or is_pipe) then return end
  self.watched[file] = true
  disable_compiler(self)
  close_watch.start(file, function(has_failed_write, is_closed, reason, status)
    if not self.watched[file] then return end
    if has_failed_write then self:note_failure(file_failure.EARLIER_WRITE) end
    if is_closed then return end
    -- nginx takes the status of a command that ends before `close`, as is normal if it is read.
    local lacks_status = status == ECHILD and reason ~= "exit" and reason ~= "signal"
    if lacks_status and not self.is_writable[file] then return end
    self:note_failure(file_failure.of_close(reason, status))
  end)
end

--- From now on, a failed `close` of an output or a pipe is noted as a failure.
function OpenedFiles:start_watching()
  self.has_opened = false
  for file in pairs(self.is_writable) do
    if io_type(file) == "file" then watch(self, file) end
  end
end

--- Returns whether one of the watched files is still open.
---@return boolean
function OpenedFiles:stop_watching()
  local has_open_file = false
  for file in pairs(self.watched) do
    close_watch.stop(file)
    if io_type(file) == "file" then has_open_file = true end
  end
  self.watched = weak_set()
  return has_open_file
end

-- ---- backups ----
--
-- A call that fails drops a file's whole buffer, with the output of earlier records. The script may
-- not even see that call, since io.popen flushes every file of the process. So the job keeps a copy
-- to put back.

--- Only a file that is tracked or waits has a backup. Another's would lack later records.
---@param file file*
function OpenedFiles:back_up(file)
  local stays_current = self.tracked[file] or self.waits[file]
  if not stays_current then return end
  self.backups[file] = self.backups[file] or core.new_stream_backup()
  core.save_stream_backup(self.backups[file], file)
end

--- Call it after a failed call. Returns whether no output but that call's is lost.
---@param file file*
---@return boolean
function OpenedFiles:restore_buffer(file)
  if not self.backups[file] then return false end
  local level, is_complete = core.restore_stream_backup(self.backups[file], file)
  if level and self.tracked[file] then self.tracked[file] = level end
  return is_complete or false
end

-- ---- waits for space ----

--- A hook may free the disk and then close the file. Only a `close` that succeeds ends the wait.
---@param file file*
function OpenedFiles:begin_wait(file)
  local wait, size = self.waits[file] or { size = 0, writers = {} }, core.stream_buffer_size(file)
  -- Each job tries a flush right after its records, so any new output is that job's.
  if size > wait.size then wait.writers[self.stepping] = true end
  self.waits[file], wait.size = wait, size
  self:back_up(file)
  if self.watched[file] then return end -- A file has only one observer.
  close_watch.start(file, function(has_failed_write, is_closed)
    if is_closed and not has_failed_write then self.waits[file] = nil end
  end)
end

---@param file file*
function OpenedFiles:end_wait(file)
  if not self.waits[file] then return end
  if not self.watched[file] then close_watch.stop(file) end
  self.waits[file] = nil
  if not self.tracked[file] then self.backups[file] = nil end
end

-- ---- opening ----

local function track(self, file)
  local count = 0
  for other in pairs(self.tracked) do
    if io_type(other) == "file" then count = count + 1 else self.tracked[other] = nil end
  end
  if count < TRACKED_MAX then self.tracked[file] = "empty" end
  self.has_outputs = true
end

-- Each step checks all listed files, and with a large heap the collector leaves closed ones listed
-- for a long time. The interval grows with the open files, so each open has a constant cost.
local function sweep_if_due(self)
  self.opens_until_sweep = self.opens_until_sweep - 1
  if self.opens_until_sweep > 0 then return end
  local open_count = 0
  for file in pairs(self.is_writable) do
    if io_type(file) == "file" then
      open_count = open_count + 1
    else
      self.is_writable[file], self.paths[file] = nil, nil
      self.appends[file], self.backups[file] = nil, nil
    end
  end
  self.opens_until_sweep = math.max(SWEEP_MIN, open_count)
end

-- Outside `on_batch`, the job does not learn whether a `close` has failed.
local function note_full_disk(self, file, path)
  if self.opened_on_full_disk or next(self.callers) or type(path) ~= "string" then return end
  if not core.check_stream_space(file, path, 1) then return end
  self.opened_on_full_disk = file
  -- However many files are tracked, this one must begin its wait before the collector closes it.
  self.tracked[file] = "empty"
end

--- Notes a file that the script has opened, and passes the results of opening it through.
---@param path? string nil for a pipe
---@param mode any
---@param file any
---@return any ...
function OpenedFiles:add(path, mode, file, ...)
  if io_type(file) ~= "file" then return file, ... end
  sweep_if_due(self)
  local is_writable = type(mode) == "string" and mode:find "[wa+]" ~= nil
  self.paths[file], self.is_writable[file] = path, is_writable
  self.appends[file] = is_writable and mode:find "^a" ~= nil
  self.has_opened = true
  if is_writable then disable_compiler(self) end
  if is_writable and path then -- A pipe needs no space, so it is not checked between records.
    track(self, file)
    note_full_disk(self, file, path)
  end
  if next(self.callers) then watch(self, file) end
  return file, ...
end

--- Whether the script still has a file of that name open.
---@param path string
---@return boolean
function OpenedFiles:has_open(path)
  for file, opened_path in pairs(self.paths) do
    if opened_path == path and io_type(file) == "file" then return true end
  end
  return false
end

return OpenedFiles
