-- Checks and flushes the buffers of a script's files, and notes when output is lost.
--
-- A write that fails drops the file's buffer, with the output of earlier records. So between two
-- records, the job flushes a buffer before it can overflow, or waits if its disk has no space.
--
-- A failure that the script's own call reports is the script's to judge, since the file may be only
-- a debug log. If the script continues, the job repeats what it safely can, and otherwise warns.
--
-- An operator may delete or move a file to make space. The open file would keep that space, or take
-- output that nobody can read. So if a file that has failed or waited has lost its name, the job
-- opens that name in its place. The script keeps its handle, and the buffer.
local core = require "sediment.core"
local file_failure = require "sediment.base.file_failure"

local file_buffers = {}

local io_type = io.type
local CLOSED_WITHOUT_SPACE = file_failure.of_close "its disk was full"
local WRITE_IGNORED = "a write to a file that the script opened has failed, and the job " ..
  "commits its record; assert each write, flush and close"
local COMMAND_ENDED = "a command that the script writes to has ended, and the job commits " ..
  "records whose output it has not read; send them from on_batch"

--- What the script has done after any failure of its own write.
---@alias sediment.job.call_outcome "continued"|"raised"

-- ---- one file ----

local function note_blocked(opened, file)
  if not opened.is_writable[file] then return end
  opened.was_blocked[file] = true
  core.reopen_stream(file, opened.paths[file])
end

-- A call of the script has dropped the output of earlier calls, which the script cannot restore.
local function note_dropped_buffer(opened, message, outcome)
  local is_left_to_script = opened.truncates and outcome == "continued"
  if is_left_to_script then opened.warning = WRITE_IGNORED else opened:note_failure(message) end
end

local function check_file(opened, file, outcome)
  local has_failed, level, buffer_mode = core.take_stream_error(file)
  local old_level = opened.tracked[file]
  if old_level then opened.tracked[file] = level end
  if opened.opened_on_full_disk == file then opened.opened_on_full_disk = nil end
  if not has_failed then return end
  note_blocked(opened, file)
  if opened.watched[file] then return opened:note_failure(file_failure.EARLIER_WRITE) end
  if not opened.is_writable[file] or buffer_mode == "no" then return end

  local is_pipe = opened.paths[file] == nil
  local has_dropped_only_own_output = old_level == "empty" and buffer_mode == "full"
  if is_pipe or has_dropped_only_own_output then
    if outcome == "continued" then opened.warning = WRITE_IGNORED end
    return
  end
  opened.has_lost_output[file] = true
  note_dropped_buffer(opened, file_failure.EARLIER_WRITE, outcome)
end

-- Neither a wait nor a new run can help once the command has ended. The buffer then stays, so that
-- the script's own call reports the failure.
local function flush_pipe(opened, file)
  local reason = core.check_stream_space(file, nil, 0) or core.flush_stream(file)
  if not reason then return end
  local has_ended = core.check_stream_space(file, nil, 1)
  if not has_ended then return opened:note_failure(file_failure.of_write(reason)) end
  opened.warning = COMMAND_ENDED
end

local function flush_file(opened, file)
  check_file(opened, file, "continued")
  if not opened.is_writable[file] then return end
  local path = opened.paths[file]
  if not (path or opened.watched[file]) then return flush_pipe(opened, file) end

  local reason = core.flush_stream(file, path)
  if reason then
    note_blocked(opened, file)
    opened:note_failure(file_failure.of_write(reason))
  end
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
  check_file(opened, file, "continued")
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
---@param outcome sediment.job.call_outcome
function file_buffers.check(opened, outcome)
  for file, is_writable in pairs(opened.is_writable) do
    if is_writable and io_type(file) == "file" then check_file(opened, file, outcome) end
  end
  -- A hook may have closed a waiting file in vain, which drops its buffer.
  for file in pairs(opened.is_waiting) do
    if io_type(file) ~= "file" then
      opened.is_waiting[file] = nil
      note_dropped_buffer(opened, CLOSED_WITHOUT_SPACE, outcome)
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
  if opened.opened_on_full_disk then opened.warning = WRITE_IGNORED end
  opened.opened_on_full_disk = nil
end

--- Flushes each buffer that fits, one by one, since several may need the same free block. Returns a
--- message if any is left. A flush would drop that one, and only a new run could write it again.
---@param opened sediment.job.opened_files
---@return string?
function file_buffers.flush_or_wait(opened)
  local failure
  for file, is_writable in pairs(opened.is_writable) do
    if is_writable and io_type(file) == "file" then
      local reason = find_lack_of_space(opened, file)
      if reason then failure = file_failure.of_write(reason) else flush_file(opened, file) end
    end
  end
  return failure
end

return file_buffers
