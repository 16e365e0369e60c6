-- Checks and flushes the buffers of a script's files, and notes when output is lost.
--
-- A write that fails drops the file's buffer, with the output of earlier records. So between two
-- records, the job flushes a buffer before it can overflow, or waits if its disk has no space.
--
-- An operator may delete or move a file to make space. The open file would keep that space, or take
-- output that nobody can read. So if a file that has failed or waited has lost its name, the job
-- opens that name in its place. The script keeps its handle, and the buffer.
local core = require "sediment.core"
local file_failure = require "sediment.base.file_failure"

local file_buffers = {}

local io_type = io.type
local CLOSED_WITHOUT_SPACE = file_failure.of_close "its disk was full"

-- ---- one file ----

local function note_blocked(opened, file)
  if not opened.is_writable[file] then return end
  opened.was_blocked[file] = true
  core.reopen_stream(file, opened.paths[file])
end

-- If a dropped buffer held only the output of the failed call, the script may have handled the
-- failure. It cannot restore the output of earlier calls, though. Nor can it handle the failure of
-- a line buffer, for which glibc reports success.
local function check_file(opened, file)
  local has_failed, level, buffer_mode = core.take_stream_error(file)
  local old_level = opened.tracked[file]
  if old_level then opened.tracked[file] = level end
  if opened.opened_on_full_disk == file then opened.opened_on_full_disk = nil end
  if not has_failed then return end
  note_blocked(opened, file)
  if opened.watched[file] then return opened:note_failure(file_failure.EARLIER_WRITE) end
  if not opened.is_writable[file] or buffer_mode == "no" then return end
  if old_level == "empty" and buffer_mode == "full" then
    opened.has_dropped_own_output = true
    return
  end
  opened.has_lost_output[file] = true
  opened:note_failure(file_failure.EARLIER_WRITE)
end

-- If neither a wait nor a new run can help, the script's next write must report the failure.
local function note_failed_flush(opened, file, reason)
  note_blocked(opened, file)
  opened:note_failure(file_failure.of_write(reason))
  if not opened.truncates or opened.watched[file] then return end
  local path = opened.paths[file]
  local lacks_space = opened.is_waiting[file] or path and core.check_stream_space(file, path, 1)
  if not lacks_space then core.unbuffer_stream(file) end
end

local function flush_file(opened, file)
  check_file(opened, file)
  if not opened.is_writable[file] then return end
  local reason = core.flush_stream(file, opened.paths[file])
  if reason then note_failed_flush(opened, file, reason) end
  if opened.tracked[file] then opened.tracked[file] = "empty" end
  opened.has_lost_output[file] = nil
  opened:end_wait(file)
end

-- Returns why an output cannot take its buffer now. After a loss, a new run will need space too.
local function find_lack_of_space(opened, file)
  local path, more_bytes = opened.paths[file], opened.has_lost_output[file] and 1 or 0
  local reason = path and core.check_stream_space(file, path, more_bytes)
  if reason then
    opened:begin_wait(file)
    note_blocked(opened, file)
  else
    opened:end_wait(file)
  end
  return reason
end

-- The disk is checked when a buffer gets its first output, since the script may soon close the
-- file. It is checked again before each flush.
local function make_room_in(opened, file, old_level)
  check_file(opened, file)
  local level = opened.tracked[file]
  local has_first_output = old_level == "empty" and level == "filled"
  if not (has_first_output or level == "half full") then return true end
  if find_lack_of_space(opened, file) then return false end
  if level == "half full" then flush_file(opened, file) end
  return true
end

-- ---- all files ----

--- Call it between two records. Returns false if the job must wait for disk space.
---@param opened sediment.job.opened_files
---@return boolean
function file_buffers.make_room(opened)
  local has_room = true
  for file, old_level in pairs(opened.tracked) do
    if io_type(file) ~= "file" then
      opened.tracked[file] = nil
    elseif not make_room_in(opened, file, old_level) then
      has_room = false
    end
  end
  return has_room
end

--- Call it around any other call of one of the script's functions.
---@param opened sediment.job.opened_files
function file_buffers.check(opened)
  for file, is_writable in pairs(opened.is_writable) do
    if is_writable and io_type(file) == "file" then check_file(opened, file) end
  end
  -- A hook may have closed a waiting file in vain, which drops its buffer.
  for file in pairs(opened.is_waiting) do
    if io_type(file) ~= "file" then
      opened.is_waiting[file] = nil
      opened:note_failure(CLOSED_WITHOUT_SPACE)
    end
  end
end

--- Call it before each step. An idle file that was deleted may hold the space that is needed.
---@param opened sediment.job.opened_files
function file_buffers.reopen_deleted(opened)
  if not next(opened.was_blocked) then return end
  for file, path in pairs(opened.paths) do
    if opened.was_blocked[file] or core.is_stream_lost(file) then core.reopen_stream(file, path) end
  end
end

--- Call it before each step, so that no output is buffered for a command that has ended.
---@param opened sediment.job.opened_files
function file_buffers.check_pipes(opened)
  for file in pairs(opened.tracked) do
    local reason = not opened.paths[file] and core.check_stream_space(file, nil, 1)
    if reason then note_failed_flush(opened, file, reason) end
  end
end

--- Call it after a call of the script has failed on a full disk. It may have closed a file in vain.
---@param opened sediment.job.opened_files
function file_buffers.check_closed(opened)
  for file, level in pairs(opened.tracked) do
    local was_closed_with_output = level ~= "empty" and io_type(file) ~= "file"
    if was_closed_with_output then opened:note_failure(CLOSED_WITHOUT_SPACE) end
  end
end

---@param opened sediment.job.opened_files
function file_buffers.flush(opened)
  for file in pairs(opened.is_writable) do
    if io_type(file) == "file" then flush_file(opened, file) end
  end
  if opened.opened_on_full_disk then opened.has_dropped_own_output = true end
  opened.opened_on_full_disk = nil
end

--- Returns a message if the disk has no space for the buffer of a file. A flush would then drop
--- that buffer, and only a new run could write it again.
---@param opened sediment.job.opened_files
---@return string?
function file_buffers.find_full_disk(opened)
  local failure
  for file, is_writable in pairs(opened.is_writable) do
    local reason = is_writable and io_type(file) == "file" and find_lack_of_space(opened, file)
    if reason then failure = file_failure.of_write(reason) end
  end
  return failure
end

return file_buffers
