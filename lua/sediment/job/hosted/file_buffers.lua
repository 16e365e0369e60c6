-- Checks and flushes the buffers of a script's files, and notes when output is lost.
--
-- A write that fails drops the file's buffer, with the output of earlier records. So between two
-- records, the job flushes a buffer before it can overflow. If that fails, it keeps the buffer and
-- waits.
--
-- A failure that the script's own call reports is the script's to judge, since the file may be only
-- a debug log. If the script continues, so does the job, with a warning. It then restores nothing,
-- because the script may have given up the file, or may write that output again.
--
-- An operator may delete a file to make space. The open file would keep that space, or take output
-- that nobody can read. So if a file that has failed is deleted between two steps, the job opens
-- its name again. The script keeps its handle, and the buffer. Any other file stays deleted, and
-- holds up no job: it may be complete, or the script may have deleted it.
local core = require "sediment.core"
local file_failure = require "sediment.base.file_failure"

local file_buffers = {}

local io_type = io.type
local CLOSED_IN_VAIN = file_failure.of_close "its buffer could not be written"
local WRITE_IGNORED = "a write to a file that the script opened has failed, and the job " ..
  "commits its record; assert each write, flush and close"
local COMMAND_ENDED = "a command that the script writes to has ended, and the job commits " ..
  "records whose output it has not read; send them from on_batch"
local DELETED = "a file that the script has open has been deleted, so its output may be lost; " ..
  "close a file before it is deleted"

--- What the script has done after any failed write.
---@alias sediment.job.call_outcome
---| "continued"
---| "raised" # It has raised an error, which stops the job.
---| "dead letter" # It has raised the failure as its error, and the job continues.
---| "other dead letter" # As before, but with an error that does not quote the failure.
---| "unseen" # It could not see the failure, which was that of the flush in io.popen.

-- ---- one file ----

local function is_deleted(opened, file) return core.is_stream_deleted(file, opened.paths[file]) end

local function note_dropped(opened, file)
  local has_name = opened.is_writable[file] and not is_deleted(opened, file)
  if has_name then opened.has_dropped[file] = true end
end

-- Whether the script has treated the failure as an error, so that earlier records must not be
-- committed without their output.
local function is_error(outcome) return outcome == "raised" or outcome == "dead letter" end

local function check_file(opened, file, outcome)
  local has_failed, level, buffer_mode = core.take_stream_error(file)
  local old_level = opened.tracked[file]
  if old_level then opened.tracked[file] = level end
  if opened.opened_on_full_disk == file then opened.opened_on_full_disk = nil end
  if not has_failed then return opened:back_up(file) end
  if opened.watched[file] then
    note_dropped(opened, file)
    return opened:note_failure(file_failure.EARLIER_WRITE)
  end
  if not opened.is_writable[file] then return end
  if is_deleted(opened, file) then
    opened.warning = DELETED
    return opened:back_up(file)
  end

  -- After its own failed call, the script may have moved in a file that does not append.
  local may_restore = outcome == "unseen" or (outcome ~= "continued" and opened.appends[file])
  local is_restored = may_restore and opened:restore_buffer(file)
  opened:back_up(file)
  if buffer_mode == "no" or (is_restored and outcome == "unseen") then return end
  -- The level of a file that is not tracked is unknown, which is no reason to stop the job.
  local is_loss_unknown = outcome == "dead letter" and not old_level
  if not is_error(outcome) or is_loss_unknown then
    opened.warning = WRITE_IGNORED
    return
  end
  local is_pipe = opened.paths[file] == nil
  local has_dropped_only_own_output = old_level == "empty" and buffer_mode == "full"
  if is_restored or is_pipe or has_dropped_only_own_output then return end
  opened:note_failure(file_failure.EARLIER_WRITE)
end

-- A hook has closed a waiting file in vain, which drops its buffer.
local function note_failed_close(opened, file, outcome)
  opened.waits[file] = nil
  if is_error(outcome) then return opened:note_failure(CLOSED_IN_VAIN) end
  opened.warning = WRITE_IGNORED
end

-- Returns a warning if nobody can read the file's output, so that a wait would save nothing. The
-- buffer then stays, so that the script's own call reports the failure.
local function find_lack_of_reader(opened, file)
  if opened.watched[file] then return nil end
  if is_deleted(opened, file) then return DELETED end
  local is_pipe = opened.paths[file] == nil
  return is_pipe and core.check_stream_space(file, nil, 1) and COMMAND_ENDED or nil
end

local function note_empty(opened, file)
  if opened.tracked[file] then opened.tracked[file] = "empty" end
  opened:back_up(file)
end

-- Returns why the file has not taken its buffer.
local function try_flush_file(opened, file)
  local reason, is_lost = core.flush_stream(file, opened.paths[file])
  local warning = reason and find_lack_of_reader(opened, file)
  if warning then
    opened.warning = warning
    return nil
  end
  if is_lost then opened:note_failure(file_failure.of_write(reason)) end
  if not reason then note_empty(opened, file) end
  return reason
end

-- Returns why the file could not take its buffer, or the next line of a line buffer.
local function find_lack_of_space(opened, file)
  local path = opened.paths[file]
  local reason = path and core.check_stream_space(file, path, 0)
  return reason and not is_deleted(opened, file) and reason or nil
end

-- Returns the reason, which is nil if the file need not wait.
local function update_wait(opened, file, reason)
  if not reason then return opened:end_wait(file) end
  opened:begin_wait(file)
  return reason
end

local function flush_file_or_wait(opened, file)
  local reason = try_flush_file(opened, file) or find_lack_of_space(opened, file)
  return update_wait(opened, file, reason)
end

local function drop_buffer(opened, file)
  core.drop_stream_buffer(file)
  opened:end_wait(file)
  note_empty(opened, file)
end

local function flush_file_or_drop(opened, file)
  local reason = try_flush_file(opened, file)
  if not reason then return opened:end_wait(file) end
  drop_buffer(opened, file)
  note_dropped(opened, file)
  opened:note_failure(file_failure.of_write(reason))
end

-- Returns why the file must wait. The disk is also checked when a buffer gets its first output,
-- since the script may soon close the file.
local function make_room_in(opened, file, old_level)
  check_file(opened, file, "continued")
  local level = opened.tracked[file]
  if level == "half full" then return flush_file_or_wait(opened, file) end
  local was_emptied = old_level == "empty" or opened.waits[file]
  local has_first_output = was_emptied and level == "filled"
  if not has_first_output then return nil end
  return update_wait(opened, file, find_lack_of_space(opened, file))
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
    elseif make_room_in(opened, file, old_level) then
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
  for file in pairs(opened.waits) do
    if io_type(file) ~= "file" then note_failed_close(opened, file, outcome) end
  end
end

local function has_deleted_output(opened)
  for file, is_writable in pairs(opened.is_writable) do
    if is_writable and is_deleted(opened, file) then return true end
  end
  return false
end

--- Call it before each step.
---@param opened sediment.job.opened_files
function file_buffers.reopen_deleted(opened)
  if not (next(opened.waits) or next(opened.has_dropped)) then return end
  -- A deleted file that the script no longer holds keeps its space until it is collected.
  if has_deleted_output(opened) then collectgarbage() end
  for file in pairs(opened.waits) do core.reopen_stream(file, opened.paths[file]) end
  for file in pairs(opened.has_dropped) do core.reopen_stream(file, opened.paths[file]) end
  if has_deleted_output(opened) then opened.warning = DELETED end
end

--- Call it after the script has raised the error of a write. It may have closed a file in vain.
---@param opened sediment.job.opened_files
function file_buffers.check_closed(opened)
  for file, level in pairs(opened.tracked) do
    local was_closed_with_output = level ~= "empty" and io_type(file) ~= "file"
    if was_closed_with_output then opened:note_failure(CLOSED_IN_VAIN) end
  end
end

-- The list keeps them from the collector, which would close a dropped one before it can wait.
local function list_outputs(opened)
  local outputs = {}
  for file, is_writable in pairs(opened.is_writable) do
    if is_writable then outputs[#outputs + 1] = file end
  end
  return outputs
end

--- Flushes the buffers one by one, since several may need the same free block. Returns a message if
--- any is left, for which the job must wait.
---@param opened sediment.job.opened_files
---@return string?
function file_buffers.try_flush(opened)
  local outputs = list_outputs(opened)
  file_buffers.check(opened, "continued")
  local message
  for _, file in ipairs(outputs) do
    local reason = io_type(file) == "file" and flush_file_or_wait(opened, file)
    if reason then message = file_failure.of_write(reason, opened.paths[file]) end
  end
  return message
end

--- Leaves every buffer empty, and notes a failure for the output that it could not write.
---@param opened sediment.job.opened_files
function file_buffers.flush_or_drop(opened)
  for file, is_writable in pairs(opened.is_writable) do
    if io_type(file) == "file" then
      check_file(opened, file, "continued")
      if is_writable then flush_file_or_drop(opened, file) end
    end
  end
  if opened.opened_on_full_disk then opened.warning = WRITE_IGNORED end
  opened.opened_on_full_disk = nil
end

--- Drops the waiting buffers that have only the output of this job, whose run has ended.
---@param opened sediment.job.opened_files
---@param job sediment.job.files
function file_buffers.drop_output_of(opened, job)
  for file, wait in pairs(opened.waits) do
    local was_writer = wait.writers[job]
    wait.writers[job] = nil
    local is_unneeded = was_writer and not next(wait.writers)
    if is_unneeded and io_type(file) == "file" then drop_buffer(opened, file) end
  end
end

return file_buffers
