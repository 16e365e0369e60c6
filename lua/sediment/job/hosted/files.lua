-- The files that the script file of store:job has opened. The job flushes them before each commit,
-- and checks them after each call of `on_batch`.
--
-- The script has an `io` of its own, which notes them, so the program's `io` and files are
-- untouched. They are listed by the script's path, because it may keep one in a global, and so use
-- a file that sediment.job_script or another of its jobs has opened.
local close_watch = require "sediment.job.hosted.close_watch"
local core = require "sediment.core"
local file_failure = require "sediment.base.file_failure"
local transient = require "sediment.base.transient"

local io_type = io.type
local EARLIER_WRITE = file_failure.of_write "an earlier write has failed"

--- What all jobs of a script have in common.
---@class sediment.job.opened_files
---@field is_writable table<file*, boolean> by each file
---@field callers table<sediment.job.files, true> those that are in a call of `on_batch`
---@field watched table<file*, true> the files during such calls; none is collected meanwhile
---@field failures integer
---@field last_failure? string

--- One job's view of them.
---@class sediment.job.files
---@field opened sediment.job.opened_files
---@field known_failures integer those that no longer concern the job
local Files = {}
Files.__index = Files

---@type table<string, sediment.job.opened_files>
local by_script = {}

local function weak_set() return setmetatable({}, { __mode = "k" }) end

local function opened_by(path)
  by_script[path] = by_script[path]
    or { is_writable = weak_set(), callers = weak_set(), watched = {}, failures = 0 }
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

-- Passes the results of opening a file through.
local function note_file(opened, mode, file, ...)
  if io_type(file) == "file" then
    opened.is_writable[file] = type(mode) == "string" and mode:find "[wa+]" ~= nil
    if next(opened.callers) then watch(opened, file) end
  end
  return file, ...
end

---@param path string the script's, without links
---@return sediment.job.files
function Files.new(path)
  local opened = opened_by(path)
  return setmetatable({ opened = opened, known_failures = opened.failures }, Files)
end

--- Returns the script's `io`: a copy of the program's, whose functions note the files.
---@param original table
---@return table
function Files:library(original)
  local opened, library = self.opened, {}
  for name, value in pairs(original) do library[name] = value end
  for _, name in ipairs { "open", "popen" } do
    local open = original[name]
    library[name] = open and function(...) return note_file(opened, select(2, ...), open(...)) end
  end
  local output, close = original.output, original.close
  library.output = output and function(...)
    if type((...)) ~= "string" then return output(...) end
    return note_file(opened, "w", output(...))
  end
  library.close = close and function(...)
    local file = select("#", ...) == 0 and output() or ...
    if opened.watched[file] then return file:close() end
    return close(...)
  end
  return setmetatable(library, { __index = original, __newindex = original })
end

-- A failed write drops the buffer, so a later flush succeeds. Without a buffer, and outside
-- `on_batch`, it concerns only its own record, and the script may have handled it.
local function flush_file(opened, file)
  local has_failed_write, has_buffer = core.take_stream_error(file)
  local is_writable = opened.is_writable[file]
  if has_failed_write and (opened.watched[file] or is_writable and has_buffer) then
    note_failure(opened, EARLIER_WRITE)
  end
  if not is_writable then return end
  local _, reason = file:flush()
  if core.take_stream_error(file) then note_failure(opened, file_failure.of_write(reason)) end
end

local function flush_all(opened)
  for file in pairs(opened.is_writable) do
    if io_type(file) == "file" then flush_file(opened, file) end
  end
end

--- Whether output has been lost since the job's last commit.
---@return boolean
function Files:has_failed() return self.opened.failures > self.known_failures end

--- Once it has failed, it does so until `forget_failures`.
---@return true?, string?, string?
function Files:flush()
  flush_all(self.opened)
  if self:has_failed() then return transient.fail(assert(self.opened.last_failure), "io") end
  return true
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
  opened.callers[self] = true
  for file in pairs(opened.is_writable) do
    if io_type(file) == "file" then watch(opened, file) end
  end
end

--- Call it after `on_batch`. Returns the last failure of a write, flush or close in that call.
---@return string?
function Files:end_call()
  local opened, failure = self.opened, self:forget_failures()
  opened.callers[self] = nil
  if next(opened.callers) then return failure end
  for file in pairs(opened.watched) do close_watch.stop(file) end
  opened.watched = {}
  return failure
end

return Files
